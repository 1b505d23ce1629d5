#!/usr/bin/env bash
# Deploy three kvorum nodes with Prometheus and Grafana on kind. Running it again updates the
# existing cluster. Requires kind, kubectl, helm, and docker or podman. Arguments are passed to the
# image build.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
chart=$root/deploy/helm/kvorum
cluster=${CLUSTER:-kvorum}
wait=${WAIT:-5m}

current=start
archive=
step() {
  current=$1
  echo "kind: $current" >&2
}
on_exit() {
  local code=$?
  [ -z "$archive" ] || rm -f "$archive"
  [ "$code" -eq 0 ] || echo "kind: FAILED: $current (fix the error above and run this again)" >&2
}
trap on_exit EXIT

# Always use the kind cluster, regardless of the current context.
kubectl_here() { kubectl --context "kind-$cluster" "$@"; }
helm_here() { helm --kube-context "kind-$cluster" --namespace kvorum "$@"; }

# Run a command that waits for pods. If it fails, show the pods: its own error rarely has the cause.
awaiting_pods() {
  local code=0
  "$@" || code=$?
  [ "$code" -eq 0 ] || "$here/show-unready-pods.sh" >&2 || echo "  The pods could not be listed." >&2
  return "$code"
}

check_programs() {
  local missing=0
  need() {
    command -v "$1" >/dev/null && return
    echo "  $1 is not on the PATH: $2" >&2
    missing=1
  }
  need kind "https://kind.sigs.k8s.io/docs/user/quick-start/#installation"
  need kubectl "https://kubernetes.io/docs/tasks/tools/"
  need helm "https://helm.sh/docs/intro/install/"
  engine=${ENGINE:-}
  for candidate in docker podman; do
    [ -n "$engine" ] || ! command -v "$candidate" >/dev/null || engine=$candidate
  done
  need "${engine:-docker}" "https://docs.docker.com/get-docker/, or podman"
  [ "$missing" -eq 0 ] || exit 1
  "$engine" info >/dev/null 2>&1 || {
    echo "  $engine is not responding. Check that it is running and that you have permission to use it: $engine info" >&2
    exit 1
  }
  export KIND_EXPERIMENTAL_PROVIDER=${engine##*/}
}

# Start nodes that a reboot has stopped, and restore the context without making it the current one.
resume_cluster() {
  local nodes node context
  nodes=$(kind get nodes --name "$cluster")
  for node in $nodes; do
    case $("$engine" container inspect --format '{{.State.Status}}' "$node") in
      running) ;;
      paused) "$engine" unpause "$node" ;;
      *) "$engine" start "$node" ;;
    esac
  done
  context=$(kubectl config current-context 2>/dev/null) || context=
  kind export kubeconfig --name "$cluster"
  [ -z "$context" ] || kubectl config use-context "$context" >/dev/null
  # The stored status of a node is stale after a restart, so ask its kubelet.
  for node in $nodes; do
    retry kubectl_here get --raw "/api/v1/nodes/$node/proxy/healthz"
  done
}

# Repeat a command for up to three minutes. Show only its last error.
retry() {
  local deadline=$((SECONDS + 180))
  while [ "$SECONDS" -lt "$deadline" ]; do
    ! "$@" >/dev/null 2>&1 || return 0
    sleep 2
  done
  "$@" >/dev/null
}

create_cluster() {
  local clusters
  clusters=$(kind get clusters)
  if grep -qx "$cluster" <<<"$clusters"; then
    echo "  $cluster already exists" >&2
    resume_cluster
    return
  fi
  kind create cluster --name "$cluster" --config "$here/cluster.yaml" --wait "$wait"
}

# Tag the image by its content, so that pods are replaced only if it has changed. With a fixed
# timestamp, cached layers stay valid across commits.
build_image() {
  IMAGE=localhost/kvorum:kind ENGINE=$engine SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-0} \
    "$root/deploy/image/build.sh" "$@"
  local id
  id=$("$engine" image inspect --format '{{.Id}}' localhost/kvorum:kind)
  id=${id#sha256:}
  tag=${id:0:12}
  "$engine" tag localhost/kvorum:kind "localhost/kvorum:$tag"
}

load_image() {
  archive=$(mktemp)
  "$engine" save --output "$archive" "localhost/kvorum:$tag"
  kind load image-archive "$archive" --name "$cluster"
}

install_chart() {
  awaiting_pods helm_here upgrade --install kvorum "$chart" --values "$here/values.yaml" \
    --set-string "image.tag=$tag" --wait --timeout "$wait"
}

# Apply server-side: the dashboards are too large for the last-applied-configuration annotation.
apply() { kubectl_here apply --server-side --force-conflicts --filename "${1:--}"; }

configmap() {
  local name=$1
  shift
  kubectl_here --namespace monitoring create configmap "$name" "$@" --dry-run=client --output yaml |
    apply
}

install_monitoring() {
  local checksum
  configmap prometheus --from-file "$here/monitoring/prometheus.yml" \
    --from-file "$chart/rules/kvorum.rules.yaml"
  configmap grafana-datasources --from-file "$here/monitoring/datasource.yaml"
  configmap grafana-providers --from-file "$here/monitoring/dashboards.yaml"
  configmap grafana-dashboards --from-file "$chart/dashboards"
  checksum=$(cat "$here"/monitoring/*.y*ml "$chart"/rules/*.yaml "$chart"/dashboards/*.json | cksum)
  sed "s/CONFIGURATION/${checksum%% *}/" "$here/monitoring/monitoring.yaml" | apply
}

wait_for_monitoring() {
  for name in prometheus grafana; do
    awaiting_pods kubectl_here --namespace monitoring rollout status "deployment/$name" \
      --timeout "$wait"
  done
}

step "1/8 checking for kind, kubectl, helm, docker or podman"
check_programs
step "2/8 creating the Kubernetes cluster $cluster: one control plane, three workers (a minute or two)"
create_cluster
step "3/8 building the image with $engine"
build_image "$@"
step "4/8 loading localhost/kvorum:$tag into the cluster"
load_image
step "5/8 creating namespaces with restricted pod security"
apply "$here/namespaces.yaml"
if [ "${INSTALL:-1}" = 0 ]; then
  echo "localhost/kvorum:$tag"
  exit
fi
step "6/8 installing the chart: three nodes (waits until they are ready, at most $wait)"
install_chart
step "7/8 installing Prometheus and Grafana (at most $wait each)"
install_monitoring
wait_for_monitoring
step "8/8 testing put, get, compare-and-set, watch, delete through the Service (helm test)"
awaiting_pods helm_here test kvorum --logs --timeout "$wait"

cat <<END

Three nodes are running. To connect, run each command in its own terminal:

  kubectl --context kind-$cluster --namespace kvorum port-forward pod/kvorum-0 8081:8081
  kubectl --context kind-$cluster --namespace monitoring port-forward service/grafana 3000:3000
  kubectl --context kind-$cluster --namespace monitoring port-forward service/prometheus 9090:9090

  http://localhost:8081   the console; the API's documentation is at /swagger
  http://localhost:3000   Grafana, with the Overview dashboard
  http://localhost:9090   Prometheus; alerts are at /alerts

Try these commands:

  kubectl --context kind-$cluster --namespace kvorum exec kvorum-0 -- kvorum put greeting hello
  kubectl --context kind-$cluster --namespace kvorum exec kvorum-1 -- kvorum get greeting
  kubectl --context kind-$cluster --namespace kvorum exec kvorum-0 -- kvorum member list
  kubectl --context kind-$cluster --namespace kvorum delete pod kvorum-2    # then watch Grafana
  helm --kube-context kind-$cluster --namespace kvorum upgrade kvorum $chart --reuse-values --set replicaCount=5 --wait

To delete the cluster: make kind-down
END
