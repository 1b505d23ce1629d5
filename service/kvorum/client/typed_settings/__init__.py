"""Building an application's settings type from stored keys, and reporting what is invalid.

``fields`` is the entry point. Nothing here watches keys; that belongs in ``mirrors``.
"""
