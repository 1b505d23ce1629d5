#!/bin/sh
# Start the node of N.env in the foreground: tools/run_node.sh N. run1.sh … run5.sh call this.
set -eu
cd "$(dirname "$0")/.."
"${PYTHON:-python3}" tools/bootstrap.py
# Any three of the five nodes form the cluster, unless the user has chosen otherwise.
grep -Eqs '^[[:space:]]*(export[[:space:]]+)?WAIT_FOR_ALL_NODES[[:space:]]*=' "$1.env" ||
    export WAIT_FOR_ALL_NODES="${WAIT_FOR_ALL_NODES:-false}"
exec .venv/bin/kvorum serve --env-file "$1.env"
