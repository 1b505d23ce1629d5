"""Scripts that measure backups, imports, scrubs and the start of pods."""
