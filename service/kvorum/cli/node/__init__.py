"""The commands that run nodes or read their files: serve, dev and wal-dump."""
