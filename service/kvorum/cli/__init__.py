"""The `kvorum` command line.

`parsers` declares the arguments of all commands. The module that implements a command is imported
only when the command runs. Modules that the kvorum-client package can run must not import the
server's dependencies at module level.
"""
