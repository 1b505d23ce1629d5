"""The tables of the replicated state: how each is hashed, stored, loaded and restored.

:mod:`.interface` says what a table provides, and :mod:`.catalog` lists all of them.
"""
