"""Credentials, permissions, and the administration of users, roles and tokens.

:mod:`kvorum.node.authenticator` combines them to give each caller its service.
"""
