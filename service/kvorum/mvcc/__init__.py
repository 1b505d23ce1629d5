"""The deterministic, sans-I/O state machine: the same log gives the same state on every node.

It uses no clock, randomness, settings or disk. Everything it needs arrives in the log: time and
retention limits in each batch's stamp, and request IDs in the commands.
"""
