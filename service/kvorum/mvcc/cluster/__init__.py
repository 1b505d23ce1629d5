"""What the cluster records about itself and its members."""
