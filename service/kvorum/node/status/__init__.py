"""What the node reports: readiness, the cluster's health, load by client, and views of its state.

Nothing here changes the replicated state. ``wiring.Status`` builds the components.
"""
