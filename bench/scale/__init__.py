"""Scripts that measure a node with many keys, or with a large retained history."""
