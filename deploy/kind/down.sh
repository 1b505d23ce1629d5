#!/usr/bin/env bash
# Delete the kind cluster that up.sh created, with all its data. Built images are kept.
set -euo pipefail
cluster=${CLUSTER:-kvorum}

command -v kind >/dev/null || {
  echo "kind: cannot delete the cluster, because kind is not on the PATH" >&2
  exit 1
}
engine=${ENGINE:-$(command -v docker || echo podman)}
export KIND_EXPERIMENTAL_PROVIDER=${engine##*/}
clusters=$(kind get clusters)
if ! grep -qx "$cluster" <<<"$clusters"; then
  echo "kind: cluster $cluster does not exist in $KIND_EXPERIMENTAL_PROVIDER (ENGINE selects docker or podman)" >&2
  exit 0
fi
kind delete cluster --name "$cluster"
