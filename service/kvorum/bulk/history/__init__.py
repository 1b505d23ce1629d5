"""Reading the past: states, changes, their authors, and copies that outlive an erasure."""
