"""The commands that inspect a running cluster or change its members, such as status and top."""
