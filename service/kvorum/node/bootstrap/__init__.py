"""What a new or upgraded cluster records on its own: its members, format level and UID.

Waiting for those records, and for the first revision and the initial users, also belongs here.
``wiring.Bootstrap`` builds the components.
"""
