"""Logs, metrics, traces and the audit log. Metrics and traces are passed in, never global."""
