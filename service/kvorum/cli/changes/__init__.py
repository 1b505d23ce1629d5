"""The commands that list or change many keys: import, export, history, rollback and retention."""
