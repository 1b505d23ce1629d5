"""Temporary kvorum and etcd clusters, with TLS, users, CPU limits or delays between nodes."""
