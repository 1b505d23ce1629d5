apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kvorum.fullname" . }}
  {{- include "kvorum.metadata" (list . "node") | nindent 2 }}
data:
  {{- $data := include "kvorum.configData" . | fromYaml }}
  {{- /*
  Excluded from the pod template's checksum: pods read it at startup and need no restart when it
  changes.
  */}}
  {{- $_ := set $data "OTHER_NODES" (include "kvorum.otherNodes" (list . (include "kvorum.namedReplicas" .))) }}
  {{- toYaml $data | nindent 2 }}
{{- if .Values.persistence.enabled }}
---
# Kept with the PVCs, because reinstalling on them requires the previous number of nodes.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kvorum.fullname" . }}-cluster
  {{- include "kvorum.metadata" (list . "node" (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
data:
  replicaCount: {{ .Values.replicaCount | int | quote }}
{{- end }}
