apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kvorum.fullname" . | quote }}
  {{- include "kvorum.metadata" (list . "node") | nindent 2 }}
data:
  {{- $data := include "kvorum.configData" . | fromYaml }}
  {{- /*
  Excluded from the pod template's checksum: pods read these at startup, and need no restart when
  the number of pods changes.
  */}}
  {{- $_ := set $data "OTHER_NODES" (include "kvorum.otherNodes" .) }}
  {{- with $data.ALLOWED_HOSTS }}
  {{- $_ := set $data "ALLOWED_HOSTS" (prepend (include "kvorum.podHosts" $ | fromYamlArray) . | join ",") }}
  {{- end }}
  {{- toYaml $data | nindent 2 }}
---
# Running nodes read the restore entries. Hooks compare the checksum, to learn whether they run early.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kvorum.desiredName" . }}
  {{- include "kvorum.metadata" (list . "node") | nindent 2 }}
data:
  {{- if include "kvorum.hasBootstrap" . }}
  restore-bootstrap: "true"
  {{- end }}
  {{- if ne (include "kvorum.restorePort" .) "8002" }}
  restore-port: {{ include "kvorum.restorePort" . | quote }}
  {{- end }}
  restore-job: {{ include "kvorum.restoreJob" . | quote }}
  pods: {{ include "kvorum.podsChecksum" . | quote }}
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
