{{- if .Values.serviceAccount.create }}
# No token is mounted, because the pods do not use the Kubernetes API.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "kvorum.serviceAccountName" . | quote }}
  {{- include "kvorum.metadata" (list . "node" .Values.serviceAccount.annotations) | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
