{{/*
A hook Job that also works as an ordinary Job, which is what `kubectl apply` makes of it. Takes a
dict: root, name, component, hook, weight, timeoutSeconds, backoffLimit, and either pod (the dict
for kvorum.commandPod, without root) or spec (a pod spec).

A Job is immutable and runs once, so its name has a hash of the values. After a change back to earlier
values, that Job exists already, so a rendering with cluster access takes the next name that is free.
*/}}
{{- define "kvorum.hookJob" -}}
{{- $root := .root -}}
{{- $base := printf "%s-%s" (include "kvorum.fullname" $root) .name -}}
{{- $name := $base -}}
{{- if kindIs "invalid" $root.Values.hookSuffix -}}
{{- $name = "" -}}
{{- range $number := until 100 -}}
{{- if or (not $name) (lookup "batch/v1" "Job" $root.Release.Namespace $name) -}}
{{- $hash := list $root.Values $root.Chart.Version $number | toJson | sha256sum | trunc 8 -}}
{{- $name = printf "%s-%s" (trunc 54 $base | trimSuffix "-") $hash -}}
{{- else }}{{ break }}{{ end -}}
{{- end -}}
{{- else -}}
{{- with include "kvorum.scalar" $root.Values.hookSuffix -}}
{{- $suffix := le (len .) 8 | ternary . (sha256sum . | trunc 8) -}}
{{- $name = printf "%s-%s" (trunc (sub 62 (len $suffix) | int) $base | trimSuffix "-") $suffix -}}
{{- end -}}
{{- end -}}
{{- $waiter := dict -}}
{{- if hasPrefix "post-" .hook }}{{ $waiter = include "kvorum.restoreWaiter" $root | fromYaml }}{{ end -}}
{{- $labels := dict "kvorum/hook" .name }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  {{- $hook := dict "helm.sh/hook" .hook "helm.sh/hook-weight" (.weight | default 0 | toString) }}
  {{- /* A failed Job is kept for its logs. */}}
  {{- $_ := set $hook "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- /* Not by default, because Flux's helm-controller crashes on this annotation. */}}
  {{- if $root.Values.hookLogs }}
  {{- $_ := set $hook "helm.sh/hook-output-log-policy" "hook-succeeded,hook-failed" }}
  {{- end }}
  {{- include "kvorum.metadata" (list $root .component $hook $labels) | nindent 2 }}
spec:
  backoffLimit: {{ .backoffLimit }}
  ttlSecondsAfterFinished: {{ $root.Values.ttlSecondsAfterFinished | default 86400 | int }}
  activeDeadlineSeconds: {{ add .timeoutSeconds 20 ($waiter.timeoutSeconds | default 0) }}
  template:
    metadata:
      labels:
        {{- include "kvorum.jobPodLabels" (list $root .component) | nindent 8 }}
        {{- toYaml $labels | nindent 8 }}
      annotations:
        {{- include "kvorum.podAnnotations" (list $root.Values.jobPodAnnotations) | nindent 8 }}
    spec:
      {{- $isEarly := hasPrefix "pre-" .hook }}
      {{- $spec := toYaml .spec }}
      {{- if .pod }}
      {{- $spec = include "kvorum.commandPod" (merge (dict "root" $root "precedesRelease" $isEarly) .pod) }}
      {{- end }}
      {{- if $isEarly }}
      {{- $spec = include "kvorum.withEarlyPullSecrets" (list $root $spec) }}
      {{- else if $waiter }}
      {{- /* Without hook ordering, the Job would otherwise change the cluster that is being filled. */}}
      {{- $own := fromYaml $spec }}
      {{- $_ := set $own "initContainers" $waiter.spec.containers }}
      {{- $spec = set $own "volumes" (concat $own.volumes $waiter.spec.volumes) | toYaml }}
      {{- end }}
      {{- $spec | nindent 6 }}
{{- end -}}

{{/* The ConfigMap with what the values ask for. Unlike the settings, it restarts no pod. */}}
{{- define "kvorum.desiredName" -}}
{{- include "kvorum.fullname" . }}-desired
{{- end -}}

{{/* A checksum of everything whose change replaces, adds or removes a node's pod. */}}
{{- define "kvorum.podsChecksum" -}}
{{- printf "%s\n%v" (include "kvorum.statefulSet" (dict "root" .)) .Values.readReplicas | sha256sum | trunc 16 -}}
{{- end -}}
