"""What a node reports: readiness, the status of the cluster, load and traces."""
