"""Turning a backup or a surviving member into the data of a new cluster."""
