"""Scripts that measure the cost of tracing, and draw the manual's picture of the dashboards."""
