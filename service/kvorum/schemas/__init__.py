"""The response bodies and names that nodes and the command line share."""
