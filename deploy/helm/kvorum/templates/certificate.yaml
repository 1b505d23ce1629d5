{{- $secret := include "kvorum.certificateSecret" . }}
{{- if eq (include "kvorum.tlsMode" .) "generated" }}
# Generated once, and reused by upgrades through lookup. Kept after uninstall, because clients trust
# its CA.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret | quote }}
  {{- include "kvorum.metadata" (list . "node" (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
type: kubernetes.io/tls
data:
  {{- $kept := lookup "v1" "Secret" .Release.Namespace $secret }}
  {{- if $kept }}
  {{- toYaml $kept.data | nindent 2 }}
  {{- else }}
  {{- $ca := genCA (printf "%s authority" (include "kvorum.fullname" .)) 3650 }}
  {{- $pair := genSignedCert (include "kvorum.fullname" .) (list "127.0.0.1" "::1") (include "kvorum.certificateNames" . | fromYamlArray) 3650 $ca }}
  ca.crt: {{ $ca.Cert | b64enc }}
  tls.crt: {{ $pair.Cert | b64enc }}
  tls.key: {{ $pair.Key | b64enc }}
  {{- end }}
{{- else if include "kvorum.isIssued" . }}
# One server and client certificate for all pods. It has only DNS names, because pod IPs change.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "kvorum.fullname" . | quote }}
  {{- include "kvorum.metadata" (list . "node") | nindent 2 }}
spec:
  secretName: {{ $secret | quote }}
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
