"""The subcommands of `kvorum rollout`, which the chart runs on Kubernetes."""
