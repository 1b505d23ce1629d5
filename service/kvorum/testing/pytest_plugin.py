"""Pytest fixtures that start real kvorum nodes."""
