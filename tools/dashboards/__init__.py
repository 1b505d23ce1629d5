"""Grafana dashboards as code.

``spec`` defines the data model and ``promql`` builds queries. ``overview``, ``raft``, ``storage``
and ``api`` define the dashboards. ``draw`` and ``render`` convert them to Grafana's JSON.
"""
