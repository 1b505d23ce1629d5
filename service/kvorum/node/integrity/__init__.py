"""Whether this node's data can be trusted, and what the node does if it cannot.

State hashes, scrubs and records of progress find the evidence. ``divergence`` and
``quarantine_rules`` are pure functions that evaluate it, and ``quarantine`` carries out their
results. ``wiring.Integrity`` builds the components.
"""
