"""The three-way comparison that finds the writes that a cluster has missed."""
