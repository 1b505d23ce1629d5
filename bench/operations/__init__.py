"""The benchmarks of scrubs and of `kvorum mirror`."""
