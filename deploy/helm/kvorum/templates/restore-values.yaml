{{- if include "kvorum.restoreRequest" . }}
{{- /* The deprecated restore values. Role in service/kvorum/restore/plan.py explains why there are two Jobs. */}}
{{- $operation := include "kvorum.restoreOperation" . }}
{{- /* Helm deletes a hook that it has stopped waiting for, which ends the request. */}}
{{- $hook := dict "root" . "name" "await-restore" "component" "restore"
  "hook" "post-install,post-upgrade" "weight" -10 "timeoutSeconds" 0 "backoffLimit" 6 "isRestore" true }}
{{- if eq $operation "kept" }}
{{- /* This upgrade only checks that the restore was done, so the backup may be gone. */}}
{{- $_ := set $hook "spec" (include "kvorum.requestWaiter" (list . list) | fromYaml) }}
{{- else }}
{{- $template := include "kvorum.requestTemplate" (list . list) | fromYaml }}
{{- $_ := set $hook "spec" $template.spec }}
{{- $_ := set $hook "podAnnotations" $template.metadata.annotations }}
{{- range $name, $events := dict "upgraded" "pre-install,pre-upgrade" "rolled-back" "pre-rollback" }}
# Shows the Job below which kind of operation has applied it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kvorum.fullname" $ }}-restore-{{ $name }}
  {{- /* After the hook that can stop an upgrade. */}}
  {{- $annotations := dict "helm.sh/hook" $events "helm.sh/hook-weight" "10" "helm.sh/hook-delete-policy" "before-hook-creation" }}
  {{- include "kvorum.metadata" (list $ "node" $annotations) | nindent 2 }}
data:
  operation: {{ $operation | quote }}
---
{{- end }}
# Restores a cluster without a leader, whose pods would never be ready for a hook. It leaves any
# other cluster to the hook, and starts nothing in a rollback.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "kvorum.restoreName" . }}
  {{- include "kvorum.metadata" (list . "restore") | nindent 2 }}
spec:
  backoffLimit: 6
  # Helm loses track of what a failed upgrade has created, and never deletes it.
  ttlSecondsAfterFinished: {{ .Values.ttlSecondsAfterFinished | default 86400 | int }}
  {{- include "kvorum.restoreFailurePolicy" . | nindent 2 }}
  template:
    {{- include "kvorum.requestTemplate" (list . (list "--standby")) | nindent 4 }}
---
{{- end }}
{{- include "kvorum.hookJob" $hook }}
{{- end }}
