"""What a new or upgraded cluster records first: its UID, format level, members and users."""
