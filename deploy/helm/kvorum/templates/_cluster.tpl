{{/* Cluster membership and addresses. */}}

{{/*
The number of initial members. The pod template always lists these pods, regardless of replicaCount
and `kubectl scale`, so scaling restarts no pod. It comes from the value, the live StatefulSet or
replicaCount, in that order.
*/}}
{{- define "kvorum.foundingReplicas" -}}
{{- if .Values.foundingReplicas -}}
{{- int .Values.foundingReplicas -}}
{{- else -}}
{{- $live := include "kvorum.live" . | fromYaml -}}
{{- $live.founders | default .Values.replicaCount | int -}}
{{- end -}}
{{- end -}}

{{/*
The founders and members annotations of the live StatefulSet, as a map. Empty without cluster access
(helm template) or before installation.
*/}}
{{- define "kvorum.live" -}}
{{- $facts := dict -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "kvorum.fullname" .) -}}
{{- $_ := set $facts "founders" (dig "metadata" "annotations" "kvorum/founding-replicas" "" .) -}}
{{- $_ := set $facts "members" (dig "metadata" "annotations" "kvorum/members" "" .) -}}
{{- end -}}
{{- toYaml $facts -}}
{{- end -}}

{{/*
The number of initial members that have a resource of this kind, such as a PVC from an earlier
release. 0 without cluster access. Takes (list $ "kind" "name prefix").
*/}}
{{- define "kvorum.foundersWith" -}}
{{- $root := index . 0 -}}
{{- $found := 0 -}}
{{- range $ordinal := until (include "kvorum.foundingReplicas" $root | int) -}}
{{- if lookup "v1" (index $ 1) $root.Release.Namespace (printf "%s%s-%d" (index $ 2) (include "kvorum.fullname" $root) $ordinal) -}}
{{- $found = add1 $found -}}
{{- end -}}
{{- end -}}
{{- $found -}}
{{- end -}}

{{/*
"true" if this upgrade adds kvorum to an existing release, so that the pre-upgrade hook has no
cluster to contact. Looking up kube-root-ca.crt, which every namespace has, confirms that lookups
work.
*/}}
{{- define "kvorum.isAdded" -}}
{{- if and .Release.IsUpgrade (not (include "kvorum.live" . | fromYaml)) (lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt") -}}
{{- /*
Pods may exist without their StatefulSet while volumes are expanded. See docs/how-to/kubernetes.md.
*/ -}}
{{- if eq "0" (include "kvorum.foundersWith" (list . "Pod" "")) }}true{{ end -}}
{{- end -}}
{{- end -}}

{{/*
The replicaCount that an earlier release recorded for its retained PVCs. Empty if there is no
record, none of the PVCs exists, or there is no cluster access.
*/}}
{{- define "kvorum.keptReplicas" -}}
{{- $root := . -}}
{{- $name := include "kvorum.fullname" . -}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-cluster" $name) -}}
{{- $replicas := dig "data" "replicaCount" "0" . | int -}}
{{- $found := false -}}
{{- range $ordinal := until $replicas -}}
{{- $found = or $found (not (empty (lookup "v1" "PersistentVolumeClaim" $root.Release.Namespace (printf "data-%s-%d" $name $ordinal)))) -}}
{{- end -}}
{{- if $found }}{{ $replicas }}{{ end -}}
{{- end -}}
{{- end -}}

{{/* The DNS domain of the pods. */}}
{{- define "kvorum.peerDomain" -}}
{{ include "kvorum.headless" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* The member address pattern for `kvorum rollout`, with {} in place of the ordinal. */}}
{{- define "kvorum.memberPattern" -}}
{{ include "kvorum.fullname" . }}-{}.{{ include "kvorum.peerDomain" . }}:8001
{{- end -}}

{{/* PEER_ALIAS, or empty if peerServices is false. The value is missing after an upgrade with --reuse-values. */}}
{{- define "kvorum.peerAlias" -}}
{{- if ne (toString .Values.peerServices) "false" -}}
{}-peer.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}.
{{- end -}}
{{- end -}}

{{/* OTHER_NODES with the pods 0 … count-1. Takes (list $ count). */}}
{{- define "kvorum.otherNodes" -}}
{{- $addresses := list -}}
{{- range $ordinal := until (index . 1 | int) -}}
{{- $addresses = append $addresses (include "kvorum.memberPattern" (index $ 0) | replace "{}" (toString $ordinal)) -}}
{{- end -}}
{{- join "," $addresses -}}
{{- end -}}

{{/*
The number of pods that OTHER_NODES lists for newly started pods. If pod 0 bootstrapped the cluster
alone and it has grown since, pod 0 must not bootstrap again from an empty volume. Listing pods 0
and 1 makes each need the other. Listing more would let new pods form a cluster without pod 0.
*/}}
{{- define "kvorum.namedReplicas" -}}
{{- max (include "kvorum.foundingReplicas" . | int) (min 2 (int .Values.replicaCount)) -}}
{{- end -}}

{{/* The KVORUM_ENDPOINT for clients inside the Kubernetes cluster. */}}
{{- define "kvorum.endpoint" -}}
{{- include "kvorum.urls" (list . (list (printf "%s.%s.svc:%v" (include "kvorum.fullname" .) .Release.Namespace .Values.service.port))) -}}
{{- end -}}

{{/*
The KVORUM_ENDPOINT for hooks. It lists the pods, whose port never changes, because before an
upgrade or rollback the Service still has the port of another revision.
*/}}
{{- define "kvorum.podEndpoints" -}}
{{- $addresses := list -}}
{{- range $ordinal := until (int .Values.replicaCount) -}}
{{- $addresses = append $addresses (printf "%s-%d.%s:8081" (include "kvorum.fullname" $) $ordinal (include "kvorum.peerDomain" $)) -}}
{{- end -}}
{{- include "kvorum.urls" (list . $addresses) -}}
{{- end -}}

{{/*
URLs for a list of addresses. While TLS is being enabled or disabled, pods may support only one
scheme, so both are listed. Takes (list $ addresses).
*/}}
{{- define "kvorum.urls" -}}
{{- $stage := include "kvorum.tlsStage" (index . 0) -}}
{{- $urls := list -}}
{{- range $scheme := eq $stage "optional" | ternary (list "https" "http") (list (eq $stage "off" | ternary "http" "https")) -}}
{{- range $address := index $ 1 -}}
{{- $urls = append $urls (printf "%s://%s" $scheme $address) -}}
{{- end -}}
{{- end -}}
{{- join "," $urls -}}
{{- end -}}

{{/* The etcd API port of the client and headless Services. */}}
{{- define "kvorum.etcdPort" -}}
{{- if .Values.etcd.enabled -}}
# Not grpc or http, because a service mesh would retry writes whose outcome is unknown.
- name: etcd
  port: 2379
  targetPort: etcd
  appProtocol: {{ eq (include "kvorum.scheme" .) "https" | ternary "https" "tcp" }}
{{- end -}}
{{- end -}}
