{{/*
Names and labels, following Helm's conventions. Quote a name or label that has no fixed suffix,
because YAML reads 1234 as a number and no as a boolean.
*/}}

{{- define "kvorum.name" -}}
{{- .Values.nameOverride | default .Chart.Name | replace "." "-" | trunc 45 | trimSuffix "-" -}}
{{- end -}}

{{/*
The base name of most resources. It has at most 45 characters, because the limit is 52 for a CronJob
(plus "-backup"), 52 for a StatefulSet (its pods have a "<name>-<hash>" label) and 63 for a Service
(plus "-headless"). Longer names get a hash suffix to stay unique. Dots become dashes, because
Service names cannot contain them.
*/}}
{{- define "kvorum.fullname" -}}
{{- $name := .Values.nameOverride | default .Chart.Name -}}
{{- $full := .Values.fullnameOverride -}}
{{- if not $full -}}
{{- $full = contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) -}}
{{- end -}}
{{- $full = $full | replace "." "-" -}}
{{- if gt (len $full) 45 -}}
{{- $full = printf "%s-%s" (trunc 38 $full | trimSuffix "-") (sha256sum $full | trunc 6) -}}
{{- end -}}
{{- $full -}}
{{- end -}}

{{- define "kvorum.headless" -}}
{{- include "kvorum.fullname" . }}-headless
{{- end -}}

{{/*
The name suffix for a resource in another namespace, such as a shared monitoring namespace, where
releases with the same name could collide. Takes (list $ namespace).
*/}}
{{- define "kvorum.fromNamespace" -}}
{{- $own := (index . 0).Release.Namespace -}}
{{- if ne (index . 1 | default $own) $own }}.{{ $own }}{{ end -}}
{{- end -}}

{{- define "kvorum.serviceAccountName" -}}
{{- if .Values.serviceAccount.create -}}
{{- .Values.serviceAccount.name | default (include "kvorum.fullname" .) -}}
{{- else -}}
{{- .Values.serviceAccount.name | default "default" -}}
{{- end -}}
{{- end -}}

{{/* Selector labels of the release. They are immutable, like a StatefulSet's selector. */}}
{{- define "kvorum.releaseLabels" -}}
app.kubernetes.io/name: {{ include "kvorum.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Selector labels of the voters' pods. Job pods have a different component. */}}
{{- define "kvorum.nodeLabels" -}}
{{ include "kvorum.releaseLabels" . }}
app.kubernetes.io/component: node
{{- end -}}

{{/* A selector that matches all nodes, including read replicas. */}}
{{- define "kvorum.everyNode" -}}
matchLabels:
{{- if .Values.readReplicas }}
  {{- include "kvorum.releaseLabels" . | nindent 2 }}
matchExpressions:
  - key: app.kubernetes.io/component
    operator: In
    values: [node, read-replica]
{{- else }}
  {{- include "kvorum.nodeLabels" . | nindent 2 }}
{{- end }}
{{- end -}}

{{/*
The labels of a resource. Takes (list $ "component") and optional labels that override the common
ones. Do not use it in pod templates: each new chart version would restart all pods.
*/}}
{{- define "kvorum.labels" -}}
{{- $root := index . 0 -}}
{{- $own := gt (len .) 2 | ternary (last .) nil | default dict -}}
{{- with merge (dict) $own ($root.Values.commonLabels | default dict) }}{{ toYaml . }}
{{ end -}}
helm.sh/chart: {{ printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-" }}
{{ include "kvorum.releaseLabels" $root }}
app.kubernetes.io/component: {{ index . 1 }}
app.kubernetes.io/part-of: kvorum
app.kubernetes.io/version: {{ $root.Chart.AppVersion | replace "+" "_" | trunc 63 | quote }}
app.kubernetes.io/managed-by: {{ $root.Release.Service }}
{{- end -}}

{{/*
The metadata of a resource, except its name. Takes (list $ "component") and optional annotations,
labels and namespace.
*/}}
{{- define "kvorum.metadata" -}}
{{- $root := index . 0 -}}
{{- $own := concat . (list nil nil nil) -}}
namespace: {{ index $own 4 | default $root.Release.Namespace | quote }}
labels:
  {{- include "kvorum.labels" (list $root (index . 1) (index $own 3)) | nindent 2 }}
{{- with include "kvorum.annotations" (list $root (index $own 2)) }}{{ . | nindent 0 }}{{ end }}
{{- end -}}

{{/* The labels of a Job's pod. Takes (list $ "component"). */}}
{{- define "kvorum.jobPodLabels" -}}
{{- $root := index . 0 -}}
{{- with merge (dict) ($root.Values.jobPodLabels | default dict) ($root.Values.commonLabels | default dict) }}{{ toYaml . }}
{{ end -}}
{{ include "kvorum.releaseLabels" $root }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end -}}

{{/*
The annotations of a pod, as YAML. Takes a list of dicts, of which earlier ones take precedence.

Every pod opts out of the OpenTelemetry Operator's Python injection, which a namespace can enable.
That would put its own versions of kvorum's dependencies first on PYTHONPATH.
*/}}
{{- define "kvorum.podAnnotations" -}}
{{- $all := dict -}}
{{- range . }}{{ $all = merge $all (. | default dict) }}{{ end -}}
{{- merge $all (dict "instrumentation.opentelemetry.io/inject-python" "false") | toYaml -}}
{{- end -}}

{{/*
The annotations field of a resource, or nothing if it has none. Takes (list $ annotations).
*/}}
{{- define "kvorum.annotations" -}}
{{- $all := merge (dict) (index . 1 | default dict) ((index . 0).Values.commonAnnotations | default dict) -}}
{{- if $all -}}
annotations:
  {{- toYaml $all | nindent 2 }}
{{- end -}}
{{- end -}}

{{/*
Add the API server's defaults to each map in a list, so that Argo CD does not report a permanent
difference. Takes (list $maps $defaults).
*/}}
{{- define "kvorum.filledIn" -}}
{{- $all := list -}}
{{- range index . 0 -}}
{{- $one := deepCopy (index $ 1) -}}
{{- /* Avoid merge, which treats empty values as unset. */ -}}
{{- range $key, $value := . }}{{ $_ := set $one $key $value }}{{ end -}}
{{- $all = append $all $one -}}
{{- end -}}
{{- toYaml $all -}}
{{- end -}}

{{- define "kvorum.image" -}}
{{- $image := .Values.image -}}
{{- $reference := $image.repository -}}
{{- if $image.digest -}}
{{- printf "%s@%s" $reference $image.digest -}}
{{- else -}}
{{- printf "%s:%s" $reference ($image.tag | default .Chart.AppVersion) -}}
{{- end -}}
{{- end -}}
