{{- if .Values.selftest.enabled }}
# helm test: put, get, compare-and-set, watch and delete, through the Service.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "kvorum.fullname" . }}-selftest
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kvorum.jobPodLabels" (list . "selftest") | nindent 4 }}
  {{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation" }}
  {{- $annotations := include "kvorum.podAnnotations" (list $hook .Values.jobPodAnnotations) | fromYaml }}
  {{- with include "kvorum.annotations" (list . $annotations) }}{{ . | nindent 2 }}{{ end }}
spec:
  activeDeadlineSeconds: {{ .Values.selftest.timeoutSeconds }}
  {{- include "kvorum.commandPod" (dict "root" . "name" "selftest" "args" (list "selftest")
    "resources" .Values.selftest.resources "serviceAccountName" (include "kvorum.serviceAccountName" .)) | nindent 2 }}
{{- end }}
