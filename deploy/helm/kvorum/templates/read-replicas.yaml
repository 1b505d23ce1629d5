{{- if .Values.readReplicas }}
{{- $name := include "kvorum.readName" . }}
{{- $set := include "kvorum.readObject" (list . "/statefulset.yaml" $name) | fromYaml }}
{{- $_ := set $set.metadata "annotations" (omit $set.metadata.annotations "kvorum/members") }}
{{- $_ := set $set.spec "replicas" .Values.readReplicas }}
{{- if .Values.persistence.enabled }}
{{- /*
Read replica PVCs can be deleted: removing a replica needs a quorum, which has all data. For quorum
loss, see docs/how-to/restore.md.
*/}}
{{- $_ := set $set.spec "persistentVolumeClaimRetentionPolicy" (dict "whenDeleted" "Delete" "whenScaled" "Delete") }}
{{- end }}
{{- $container := first $set.spec.template.spec.containers }}
{{- $_ := set $container "env" (append $container.env (dict "name" "READ_REPLICA" "value" "true")) }}
# Read replicas: the same pods as the voters, with READ_REPLICA set.
{{ toYaml $set }}
---
# DNS names of the read replica pods.
{{ include "kvorum.readObject" (list . "/service-headless.yaml" (printf "%s-headless" $name)) }}
---
# For clients that mostly read and watch. Writes are forwarded to the leader.
{{- $service := include "kvorum.readObject" (list . "/service.yaml" $name) | fromYaml }}
{{- range $port := $service.spec.ports }}
{{- $_ := unset $port "nodePort" }}
{{- end }}
{{- $spec := pick $service.spec "ipFamilyPolicy" "ipFamilies" "trafficDistribution" "ports" "selector" }}
{{- $_ := set $service "spec" (set $spec "type" "ClusterIP") }}
{{ toYaml $service }}
{{- if .Values.podDisruptionBudget.enabled }}
---
{{ include "kvorum.readObject" (list . "/poddisruptionbudget.yaml" $name) }}
{{- end }}
{{- end }}

{{- define "kvorum.readName" -}}
{{- include "kvorum.fullname" . }}-read
{{- end -}}

{{/* The address pattern of the read replicas, with {} in place of the ordinal. */}}
{{- define "kvorum.readPattern" -}}
{{- $name := include "kvorum.readName" . -}}
{{- printf "%s-{}.%s-headless.%s.svc.%s:8001" $name $name .Release.Namespace .Values.clusterDomain -}}
{{- end -}}

{{/*
Render one of the voters' resources for the read replicas, with their own name and selector. Takes
(list $ "/template.yaml" "name").
*/}}
{{- define "kvorum.readObject" -}}
{{- $root := index . 0 -}}
{{- $object := include (print $root.Template.BasePath (index . 1)) $root
  | replace "app.kubernetes.io/component: node" "app.kubernetes.io/component: read-replica"
  | replace (include "kvorum.headless" $root) (printf "%s-headless" (include "kvorum.readName" $root))
  | replace (printf "k8s.statefulset.name=%s," (include "kvorum.fullname" $root)) (printf "k8s.statefulset.name=%s," (include "kvorum.readName" $root))
  | fromYaml -}}
{{- $_ := set $object.metadata "name" (index . 2) -}}
{{- toYaml $object -}}
{{- end -}}

{{/*
The read replica arguments of `kvorum rollout`. They are omitted if the release has no read replicas
before or after the upgrade, so that older images still work.
*/}}
{{- define "kvorum.readArguments" -}}
{{- $name := include "kvorum.readName" . -}}
{{- if or .Values.readReplicas (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) -}}
- --read-replicas
- {{ .Values.readReplicas | int | toString | quote }}
- --read-members
- {{ include "kvorum.readPattern" . | quote }}
{{- else -}}
[]
{{- end -}}
{{- end -}}
