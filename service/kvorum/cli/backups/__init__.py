"""The commands that save a cluster or create one from old data: backup, snapshot and recover."""
