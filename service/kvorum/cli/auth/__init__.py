"""The commands for users, roles, tokens, logins and certificates."""
