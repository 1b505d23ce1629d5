"""What the running applications say about a write, and the `mirrors` command."""
