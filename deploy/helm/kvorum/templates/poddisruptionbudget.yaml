{{- if .Values.podDisruptionBudget.enabled }}
{{ include "kvorum.disruptionBudget" (dict "root" .) }}
{{- end }}

{{- /* The budget of the voters or the read replicas. Takes a dict: root, and optionally isReadReplica. */}}
{{- define "kvorum.disruptionBudget" -}}
{{- with .root -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "kvorum.groupName" $ | quote }}
  {{- include "kvorum.metadata" (list . "node") | nindent 2 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  unhealthyPodEvictionPolicy: {{ .Values.podDisruptionBudget.unhealthyPodEvictionPolicy }}
  selector:
    matchLabels:
      {{- include "kvorum.nodeLabels" . | nindent 6 }}
{{- end }}
{{- end }}
