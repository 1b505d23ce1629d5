"""Scripts that measure the CPU time and memory of a request, or of an idle node."""
