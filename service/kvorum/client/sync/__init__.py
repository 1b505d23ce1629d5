"""The blocking, thread-safe client."""
