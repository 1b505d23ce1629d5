{{- if include "kvorum.isIssued" . }}
# One server and client certificate for all pods. It has only DNS names, because pod IPs change.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "kvorum.fullname" . | quote }}
  {{- include "kvorum.metadata" (list . "node") | nindent 2 }}
spec:
  secretName: {{ include "kvorum.certificateSecret" . | quote }}
  duration: {{ .Values.certificates.duration }}
  renewBefore: {{ include "kvorum.renewBefore" . }}
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  usages: [digital signature, server auth, client auth]
  dnsNames:
    {{- include "kvorum.certificateNames" . | nindent 4 }}
  issuerRef:
    {{- toYaml .Values.certificates.issuerRef | nindent 4 }}
{{- end }}
