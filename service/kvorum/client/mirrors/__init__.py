"""The state of a mirror, its cache file, and the verdict and copy that it keeps in the cluster."""
