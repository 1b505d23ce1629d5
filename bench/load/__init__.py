"""The requests that benchmarks send, the generators that send them, and checks of the results."""
