"""The etcd v3 API, served over gRPC and through a JSON gateway.

``server`` assembles the services: ``kv``, ``watch``, ``lease``, ``concurrency``, ``auth``,
``cluster`` and ``maintenance``. ``api`` has the helpers for writing a handler, and ``errors`` has
etcd's error strings.
"""
