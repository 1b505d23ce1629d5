{{- if include "kvorum.hasBootstrap" . }}
{{- $source := include "kvorum.sourceValues" (list . .Values.bootstrap) | fromYaml }}
{{- $args := prepend (include "kvorum.restoreSource" $source | fromYamlArray) "--bootstrap" }}
{{- $template := include "kvorum.restoreTemplate" (dict "root" . "source" $source "args" $args) }}
# Fills the pods from a backup if all are empty. It is no hook, because they are not ready before.
# It has no TTL, because Argo CD and Flux would create it again.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "kvorum.fullname" . }}-bootstrap-{{ sha256sum $template | trunc 7 }}
  {{- include "kvorum.metadata" (list . "restore") | nindent 2 }}
spec:
  backoffLimit: 6
  {{- include "kvorum.restoreFailurePolicy" . | nindent 2 }}
  template:
    {{- $template | nindent 4 }}
{{- end }}
