"""The keys: their current records, and how they are read, compared and stored."""
