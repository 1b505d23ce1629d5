#!/usr/bin/env bash
# Show the pods of the kind cluster that are not ready, each with its warning events and its last
# log lines. This covers all namespaces, because the cause is often in DNS, the network or storage.
set -euo pipefail
cluster=${CLUSTER:-kvorum}
event_lines=10
log_lines=15

# The timeout keeps a machine that does not respond from blocking the report.
kubectl_here() { kubectl --context "kind-$cluster" --request-timeout 20s "$@"; }

# Print a title and an indented text, unless the text is empty.
section() {
  [ -z "$2" ] || printf '%s\n    %s\n' "$1" "${2//$'\n'/$'\n    '}"
}

# The next two functions print an error in place of their result, so that the report continues.
warnings() {
  local selector=$1 fields=$2
  kubectl_here get events --all-namespaces --field-selector "type=Warning,$selector" \
    --sort-by .metadata.creationTimestamp \
    --output "jsonpath={range .items[*]}$fields{\"\\n\"}{end}" 2>&1 | tail -n "$event_lines" || true
}

last_log_lines() {
  local namespace=$1 name=$2
  shift 2
  kubectl_here --namespace "$namespace" logs "$name" --all-containers --tail "$log_lines" "$@" 2>&1 ||
    true
}

show_pod() {
  local namespace=$1 name=$2 uid=$3 restarts=$4 log previous
  printf '\nPod %s/%s is not ready.\n' "$namespace" "$name"
  section "  Status:" "$(kubectl_here --namespace "$namespace" get pod "$name" 2>&1)"
  # Select by UID, because the earlier pods of a StatefulSet had the same name.
  section "  Warning events:" "$(warnings "involvedObject.uid=$uid" '{.reason}: {.message}')"
  log=$(last_log_lines "$namespace" "$name")
  section "  Last log lines:" "$log"
  if [[ $restarts =~ [1-9] ]]; then
    # While a container waits for its restart, both logs are the same.
    previous=$(last_log_lines "$namespace" "$name" --previous)
    [ "$previous" = "$log" ] || section "  Last log lines before the restart:" "$previous"
  fi
}

columns=':.metadata.namespace,:.metadata.name,:.metadata.uid'
columns+=',:.metadata.annotations.kubernetes\.io/config\.mirror'
columns+=',:.status.conditions[?(@.type=="Ready")].status,:.status.containerStatuses[*].restartCount'
pods=$(kubectl_here get pods --all-namespaces --field-selector 'status.phase!=Succeeded' \
  --no-headers --output "custom-columns=$columns")

unready=0
while read -r namespace name uid static_uid ready restarts; do
  [[ -n $name && $ready != True ]] || continue
  unready=1
  # The events of a static pod, such as the scheduler, have the UID that its kubelet gave it.
  [ "$static_uid" = '<none>' ] || uid=$static_uid
  show_pod "$namespace" "$name" "$uid" "$restarts"
done <<<"$pods"
[ "$unready" -eq 1 ] || printf '\nAll existing pods are ready.\n'

# A pod that could not be created has no events, and those of a missing volume belong to its PVC.
section $'\nWarning events of other objects:' "$(
  warnings 'involvedObject.kind!=Pod,involvedObject.kind!=Node' \
    '{.involvedObject.kind} {.involvedObject.namespace}/{.involvedObject.name}: {.reason}: {.message}'
)"
