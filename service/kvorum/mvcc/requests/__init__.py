"""The outcomes of requests, which make a retry safe.

Each command has a request ID. Its outcome is stored under that ID (:mod:`.outcomes`), with its
result (:mod:`.results`) and a hash of the command (:mod:`.fingerprints`). A command whose ID is
known changes nothing, and gets the stored outcome. The fingerprint then shows the node whether the
client has retried, or has reused the ID for another request.

The oldest outcomes are evicted. A command that may have had one of those is rejected, because
applying it could apply it twice.
"""
