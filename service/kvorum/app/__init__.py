"""The composition root, which assembles a node process from all other packages."""
