{{- $fullname := include "kvorum.fullname" . }}
{{- if .Values.rollout.before.enabled }}
{{- /*
The chart's ServiceAccount may not exist yet, because the previous revision may have used another
name.
*/}}
{{- $account := .Values.serviceAccount.create | ternary "" .Values.serviceAccount.name }}
{{- if not (include "kvorum.isAdded" .) }}
{{- include "kvorum.rolloutJob" (dict "root" . "phase" "before" "hook" "upgrade" "serviceAccountName" $account) }}
{{- end }}
---
{{- /* A rollback must work even while a pod is unhealthy. */}}
{{- $extra := list "--force" }}
{{- include "kvorum.rolloutJob" (dict "root" . "phase" "before" "hook" "rollback" "serviceAccountName" $account "extraArgs" $extra) }}
{{- end }}
---
{{- if .Values.rollout.after.enabled }}
{{- include "kvorum.rolloutJob" (dict "root" . "phase" "after" "hook" "upgrade" "also" ",post-rollback" "serviceAccountName" (include "kvorum.serviceAccountName" .)) }}
{{- end }}

{{/*
A hook that reconciles the membership with replicaCount. Takes a dict: root, phase (before|after),
hook (upgrade|rollback), also (more hook names), serviceAccountName and extraArgs.
*/}}
{{- define "kvorum.rolloutJob" -}}
{{- $root := .root -}}
{{- $options := index $root.Values.rollout .phase -}}
{{- $when := eq .phase "before" | ternary "pre" "post" }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "kvorum.fullname" $root }}-{{ $when }}-{{ .hook }}
  {{- $hook := dict "helm.sh/hook" (printf "%s-%s%s" $when .hook (.also | default "")) "helm.sh/hook-weight" "0" }}
  {{- /* A failed Job is kept for its logs until the next attempt. */}}
  {{- $_ := set $hook "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- /* Helm 4 prints the hook's log. With Helm 3, use kubectl logs. */}}
  {{- $_ := set $hook "helm.sh/hook-output-log-policy" "hook-succeeded,hook-failed" }}
  {{- include "kvorum.metadata" (list $root "rollout" $hook) | nindent 2 }}
spec:
  backoffLimit: {{ $options.backoffLimit }}
  {{- with $root.Values.ttlSecondsAfterFinished }}
  ttlSecondsAfterFinished: {{ int . }}
  {{- end }}
  activeDeadlineSeconds: {{ add $options.timeoutSeconds 20 }}
  template:
    metadata:
      labels:
        {{- include "kvorum.jobPodLabels" (list $root "rollout") | nindent 8 }}
      {{- with $root.Values.jobPodAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- $args := list "rollout" .phase "--replicas" ($root.Values.replicaCount | int | toString) "--members" (include "kvorum.memberPattern" $root) "--timeout" (printf "%ds" (int $options.timeoutSeconds)) }}
      {{- $args = concat $args (include "kvorum.readArguments" $root | fromYamlArray) }}
      {{- $drain := add (mul $root.Values.probes.readiness.periodSeconds $root.Values.probes.readiness.failureThreshold) (int $root.Values.preStopSeconds) }}
      {{- if and (eq .phase "before") (gt $drain 10) }}{{/* versions that drain wait 10 s by default */}}
      {{- $args = concat $args (list "--drain" (printf "%ds" $drain)) }}
      {{- end }}
      {{- $args = concat $args (.extraArgs | default list) ($options.extraArgs | default list) }}
      {{- include "kvorum.commandPod" (dict "root" $root "name" "rollout" "endpoint" (include "kvorum.podEndpoints" $root) "args" $args "resources" $root.Values.rollout.resources "serviceAccountName" .serviceAccountName) | nindent 6 }}
{{- end }}
