"""Whether this node's data can be trusted, and what the node does if it cannot.

State hashes, scrubs and records of progress find the evidence. ``wiring.Integrity`` builds the
components.
"""
