"""The results of ``make bench``: their model, targets, tables and plots."""
