{{- if and .Values.auth.enabled (not .Values.auth.existingSecret) }}
{{- $name := include "kvorum.usersSecret" . }}
{{- $kept := lookup "v1" "Secret" .Release.Namespace $name }}
# Generated once. Kept after uninstall, because the data in the retained PVCs uses these passwords.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name | quote }}
  {{- include "kvorum.metadata" (list . "node" (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
type: Opaque
data:
  {{- if $kept }}
  {{- toYaml $kept.data | nindent 2 }}
  {{- else }}
  {{- range $user := list "root" "jobs" "prometheus" }}
  {{ $user }}: {{ randAlphaNum 24 | b64enc }}
  {{- end }}
  {{- end }}
{{- end }}
{{- if and .Values.auth.enabled .Values.monitoring.serviceMonitor.enabled }}
---
# A ServiceMonitor also reads the user name from a Secret.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "kvorum.fullname" . }}-scrape
  {{- include "kvorum.metadata" (list . "monitoring") | nindent 2 }}
type: Opaque
data:
  username: {{ b64enc "prometheus" }}
{{- end }}
