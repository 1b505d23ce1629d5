{{/* Who belongs to the cluster, and where it is reached. */}}

{{/*
How many nodes found the cluster: the pod template names the pods 0 … this-1 for ever, so that neither
replicaCount nor `kubectl scale` changes it, and scaling restarts nobody.
The value; else what the live StatefulSet was installed with; else replicaCount.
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
What the live StatefulSet was installed with, as a map: founders, members. An empty map where there is no
cluster to ask (helm template), or nothing is installed.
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
How many of the founders have an object of this kind, such as a claim that an earlier release left behind; none where
there is no cluster to ask. Takes (list $ "kind" "prefix of the name").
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
"true" if an upgrade adds the cluster to a release of other programs: no hook can ask it then. That nothing is found
counts only if look-ups find what every namespace has.
*/}}
{{- define "kvorum.isAdded" -}}
{{- if and .Release.IsUpgrade (not (include "kvorum.live" . | fromYaml)) (lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt") -}}
{{- /* Pods without their StatefulSet: docs/kubernetes.md, Larger volumes. */ -}}
{{- if eq "0" (include "kvorum.foundersWith" (list . "Pod" "")) }}true{{ end -}}
{{- end -}}
{{- end -}}

{{/*
How many nodes the cluster had whose claims an earlier release left behind, as that one noted; empty if
it did not, if none of its claims is there, or where there is no cluster to ask.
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

{{/* The domain in which the pods have their names. */}}
{{- define "kvorum.peerDomain" -}}
{{ include "kvorum.headless" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* Addresses of the members, {} standing for the ordinal: what `kvorum rollout` takes. */}}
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
How many pods OTHER_NODES names to those that start from now on. If pod 0 founded the cluster alone and has others by
now, it must not do so again with an empty volume: it needs pod 1 for that, as pod 1 needs pod 0. Not more than
these two: new pods could then found a cluster without pod 0.
*/}}
{{- define "kvorum.namedReplicas" -}}
{{- max (include "kvorum.foundingReplicas" . | int) (min 2 (int .Values.replicaCount)) -}}
{{- end -}}

{{/* What clients inside the cluster put into KVORUM_ENDPOINT. */}}
{{- define "kvorum.endpoint" -}}
{{- include "kvorum.urls" (list . (list (printf "%s.%s.svc:%v" (include "kvorum.fullname" .) .Release.Namespace .Values.service.port))) -}}
{{- end -}}

{{/*
The same for hooks: the pods themselves. Before an upgrade or a rollback the Service has another revision's
port; that of the pods never changes.
*/}}
{{- define "kvorum.podEndpoints" -}}
{{- $addresses := list -}}
{{- range $ordinal := until (int .Values.replicaCount) -}}
{{- $addresses = append $addresses (printf "%s-%d.%s:8081" (include "kvorum.fullname" $) $ordinal (include "kvorum.peerDomain" $)) -}}
{{- end -}}
{{- include "kvorum.urls" (list . $addresses) -}}
{{- end -}}

{{/*
URLs of these addresses. On the way to TLS and back some pods speak only the one, some only the other:
there are both then. Takes (list $ addresses).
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

{{/* Of both Services: where etcd's API is served. */}}
{{- define "kvorum.etcdPort" -}}
{{- if .Values.etcd.enabled -}}
# Not grpc or http: a service mesh would repeat writes whose outcome is unknown.
- name: etcd
  port: 2379
  targetPort: etcd
  appProtocol: {{ eq (include "kvorum.scheme" .) "https" | ternary "https" "tcp" }}
{{- end -}}
{{- end -}}
