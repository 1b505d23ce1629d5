{{- if .Values.readReplicas }}
{{- $group := dict "root" . "isReadReplica" true }}
# Read replicas: the same pods as the voters, with READ_REPLICA set.
{{ include "kvorum.statefulSet" $group | list . | include "kvorum.withReadNames" }}
---
# DNS names of the read replica pods.
{{ include "kvorum.headlessService" . | list . | include "kvorum.withReadNames" }}
---
# For clients that mostly read and watch. Writes are forwarded to the leader.
{{ include "kvorum.service" $group | list . | include "kvorum.withReadNames" }}
{{- if .Values.podDisruptionBudget.enabled }}
---
{{ include "kvorum.disruptionBudget" $group | list . | include "kvorum.withReadNames" }}
{{- end }}
{{- end }}

{{- define "kvorum.readName" -}}
{{- include "kvorum.fullname" . }}-read
{{- end -}}

{{/* The name of the voters' or the read replicas' resources. Takes a dict: root, and optionally isReadReplica. */}}
{{- define "kvorum.groupName" -}}
{{- include (empty .isReadReplica | ternary "kvorum.fullname" "kvorum.readName") .root -}}
{{- end -}}

{{/* The address pattern of the read replicas, with {} in place of the ordinal. */}}
{{- define "kvorum.readPattern" -}}
{{- $name := include "kvorum.readName" . -}}
{{- printf "%s-{}.%s-headless.%s.svc.%s:8001" $name $name .Release.Namespace .Values.clusterDomain -}}
{{- end -}}

{{/*
Replace the voters' component label, headless Service and StatefulSet name with those of the read
replicas. This applies to the whole text, because values such as affinity and config.REST_URL contain
them too. Takes (list $ text).
*/}}
{{- define "kvorum.withReadNames" -}}
{{- $root := index . 0 -}}
{{- $name := include "kvorum.readName" $root -}}
{{- index . 1
  | replace "app.kubernetes.io/component: node" "app.kubernetes.io/component: read-replica"
  | replace (include "kvorum.headless" $root) (printf "%s-headless" $name)
  | replace (printf "k8s.statefulset.name=%s," (include "kvorum.fullname" $root)) (printf "k8s.statefulset.name=%s," $name) -}}
{{- end -}}

{{/* The read replica arguments of `kvorum rollout`. */}}
{{- define "kvorum.readArguments" -}}
- --read-replicas
- {{ .Values.readReplicas | int | toString | quote }}
- --read-members
- {{ include "kvorum.readPattern" . | quote }}
{{- end -}}
