"""The outcomes of requests, which make a retry safe."""
