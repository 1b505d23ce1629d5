"""Credentials, permissions, and the administration of users, roles and tokens.

``wiring.Users`` builds the components, and :mod:`kvorum.node.authenticator` uses them to give each
caller its service.
"""
