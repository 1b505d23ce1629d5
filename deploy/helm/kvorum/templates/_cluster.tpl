{{/* Cluster membership and addresses. */}}

{{/*
The members annotation of the live StatefulSet, as a map. Empty without cluster access
(helm template) or before installation.
*/}}
{{- define "kvorum.live" -}}
{{- $facts := dict -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "kvorum.fullname" .) -}}
{{- $_ := set $facts "members" (dig "metadata" "annotations" "kvorum/members" "" .) -}}
{{- end -}}
{{- toYaml $facts -}}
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

{{/* PEER_ALIAS, or empty if peerServices is false. */}}
{{- define "kvorum.peerAlias" -}}
{{- if .Values.peerServices -}}
{}-peer.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}.
{{- end -}}
{{- end -}}

{{/*
OTHER_NODES, with all voters. It grows with the cluster, so new pods can be a majority of it.
WAIT_FOR_ALL_NODES keeps them from forming a second cluster.
*/}}
{{- define "kvorum.otherNodes" -}}
{{- $addresses := list -}}
{{- range $ordinal := until (int .Values.replicaCount) -}}
{{- $addresses = append $addresses (include "kvorum.memberPattern" $ | replace "{}" (toString $ordinal)) -}}
{{- end -}}
{{- join "," $addresses -}}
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
