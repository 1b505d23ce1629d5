{{- if .Values.rollout.before.enabled }}
{{- /*
The chart's ServiceAccount may not exist yet, because the previous revision may have used another
name.
*/}}
{{- $account := .Values.serviceAccount.create | ternary "" .Values.serviceAccount.name }}
{{- include "kvorum.rolloutJob" (dict "root" . "phase" "before" "hook" "upgrade" "serviceAccountName" $account) }}
---
{{- /* A rollback must work even while a pod is unhealthy. */}}
{{- $extra := list "--force" }}
{{- include "kvorum.rolloutJob" (dict "root" . "phase" "before" "hook" "rollback" "serviceAccountName" $account "extraArgs" $extra) }}
{{- end }}
---
{{- if .Values.rollout.after.enabled }}
{{- $account := include "kvorum.serviceAccountName" . }}
{{- include "kvorum.rolloutJob" (dict "root" . "phase" "after" "hook" "upgrade" "also" ",post-rollback" "serviceAccountName" $account) }}
{{- end }}

{{/*
A hook that reconciles the membership with replicaCount. Takes a dict: root, phase (before|after),
hook (upgrade|rollback), also (more hook names), serviceAccountName and extraArgs.
*/}}
{{- define "kvorum.rolloutJob" -}}
{{- $root := .root -}}
{{- $options := index $root.Values.rollout .phase -}}
{{- $hook := printf "%s-%s" (eq .phase "before" | ternary "pre" "post") .hook }}
{{- $args := list
  "--replicas" ($root.Values.replicaCount | int | toString)
  "--members" (include "kvorum.memberPattern" $root)
  "--timeout" (printf "%ds" (int $options.timeoutSeconds)) }}
{{- $args = concat $args (include "kvorum.readArguments" $root | fromYamlArray) }}
{{- $readiness := $root.Values.probes.readiness }}
{{- $drain := add (mul $readiness.periodSeconds $readiness.failureThreshold) (int $root.Values.preStopSeconds) }}
{{- if eq .phase "before" }}
{{- $args = concat $args (list "--drain" (printf "%ds" (max $drain 10))) }}
{{- end }}
{{- $extra := concat (.extraArgs | default list) ($options.extraArgs | default list) | default list }}
{{- $args = include "kvorum.optionsUnlessGiven" (list $args $extra) | fromJsonArray }}
{{- $args = concat (list "rollout" .phase) $args $extra }}
{{- $env := list (dict "name" "KVORUM_ROLLOUT_WANTED" "value" (include "kvorum.podsChecksum" $root)) }}
{{- $envFrom := list }}
{{- if eq .phase "before" }}
{{- /* For service/kvorum/rollout/phases.py. */}}
{{- $required := list }}
{{- if eq (include "kvorum.authStage" $root) "required" }}{{ $required = append $required "users" }}{{ end }}
{{- if eq (include "kvorum.peerStage" $root) "required" }}{{ $required = append $required "secret" }}{{ end }}
{{- if eq (include "kvorum.peerTls" $root) "required" }}{{ $required = append $required "peer-tls" }}{{ end }}
{{- $env = append $env (dict "name" "KVORUM_ROLLOUT_REQUIRES" "value" (join " " $required)) }}
{{- $envFrom = list (dict "prefix" "RUNNING_" "configMapRef" (dict "name" (include "kvorum.fullname" $root) "optional" true)) }}
{{- $applied := dict "name" (include "kvorum.desiredName" $root) "key" "pods" "optional" true }}
{{- $env = append $env (dict "name" "KVORUM_ROLLOUT_APPLIED" "valueFrom" (dict "configMapKeyRef" $applied)) }}
{{- end }}
{{- $pod := dict "name" "rollout" "endpoint" (include "kvorum.podEndpoints" $root) "args" $args "env" $env "envFrom" $envFrom
  "resources" $root.Values.rollout.resources "serviceAccountName" .serviceAccountName }}
{{- include "kvorum.hookJob" (dict "root" $root "name" $hook "component" "rollout" "hook" (print $hook (.also | default ""))
  "timeoutSeconds" $options.timeoutSeconds "backoffLimit" $options.backoffLimit "pod" $pod) }}
{{- end }}
