{{/* TLS of the nodes, and what those need who speak with them. */}}

{{/* Where the certificate and its authority are, in every pod. */}}
{{- define "kvorum.tlsDirectory" -}}
/etc/kvorum/tls
{{- end -}}

{{/* off, optional or required: what clients are offered. */}}
{{- define "kvorum.tlsStage" -}}
{{- eq .Values.tls.mode "off" | ternary "off" .Values.tls.stage -}}
{{- end -}}

{{/* What nobody may speak plain HTTP to is spoken to by HTTPS; while both are served, everybody can stay. */}}
{{- define "kvorum.scheme" -}}
{{- eq (include "kvorum.tlsStage" .) "required" | ternary "https" "http" -}}
{{- end -}}

{{- define "kvorum.certificateSecret" -}}
{{- $isOwn := has .Values.tls.mode (list "generated" "cert-manager") -}}
{{- $given := $isOwn | ternary "" .Values.certificates.existingSecret -}}
{{- $given | default (printf "%s-tls" (include "kvorum.fullname" .)) -}}
{{- end -}}

{{/* Whether cert-manager issues the certificate; empty if not. */}}
{{- define "kvorum.isIssued" -}}
{{- $isMounted := and .Values.certificates.enabled (not .Values.certificates.existingSecret) (eq .Values.tls.mode "off") -}}
{{- if or (eq .Values.tls.mode "cert-manager") $isMounted }}true{{ end -}}
{{- end -}}

{{/*
Names of the pods, among each other, and of the Services, as clients call them; as a list in YAML. Those of read
replicas are always there: a certificate that Helm has made is kept when some are added.
*/}}
{{- define "kvorum.certificateNames" -}}
{{- $domain := printf "%s.svc" .Release.Namespace -}}
{{- $names := list -}}
{{- range $name := list (include "kvorum.fullname" .) (include "kvorum.readName" .) -}}
{{- $names = concat $names (list
  (printf "*.%s-headless.%s.%s" $name $domain $.Values.clusterDomain)
  (printf "*.%s-headless.%s" $name $domain)
  (printf "%s.%s.%s" $name $domain $.Values.clusterDomain)
  (printf "%s.%s" $name $domain)
  (printf "%s.%s" $name $.Release.Namespace)
  $name
) -}}
{{- end -}}
{{- toYaml (concat $names (list "localhost") (.Values.certificates.extraDnsNames | default list)) -}}
{{- end -}}

{{/* Settings of a node that follow from it, as a map. */}}
{{- define "kvorum.tlsData" -}}
{{- $data := dict -}}
{{- if ne .Values.tls.mode "off" -}}
{{- $directory := include "kvorum.tlsDirectory" . -}}
{{- $_ := set $data "TLS_MODE" .Values.tls.stage -}}
{{- $_ := set $data "TLS_CERT_FILE" (printf "%s/tls.crt" $directory) -}}
{{- $_ := set $data "TLS_KEY_FILE" (printf "%s/tls.key" $directory) -}}
{{- if .Values.tls.clientSecret -}}
{{- $_ := set $data "TLS_CLIENT_CA_FILE" (printf "%s/ca.crt" (include "kvorum.clientTlsDirectory" .)) -}}
{{- end -}}
{{- if .Values.tls.requireClientCertificate -}}
{{- $_ := set $data "TLS_CLIENT_CERT_REQUIRED" "true" -}}
{{- end -}}
{{- if ne .Values.tls.peers "off" -}}
{{- $_ := set $data "PEER_TLS_MODE" .Values.tls.peers -}}
{{- $_ := set $data "PEER_TLS_CERT_FILE" (printf "%s/tls.crt" $directory) -}}
{{- $_ := set $data "PEER_TLS_KEY_FILE" (printf "%s/tls.key" $directory) -}}
{{- $_ := set $data "PEER_TLS_CA_FILE" (printf "%s/ca.crt" $directory) -}}
{{- end -}}
{{- end -}}
{{- toYaml $data -}}
{{- end -}}

{{/* Of a container that runs commands: whom they trust. */}}
{{- define "kvorum.trustEnv" -}}
{{- if and (ne .Values.tls.mode "off") (not .Values.tls.publicAuthority) -}}
- name: KVORUM_CACERT
  value: {{ include "kvorum.tlsDirectory" . }}/ca.crt
{{- end -}}
{{- end -}}

{{/* What a job mounts of it: never the key. The Secret may come with the very upgrade that a hook precedes. */}}
{{- define "kvorum.authorityVolume" -}}
name: authority
secret:
  secretName: {{ include "kvorum.certificateSecret" . }}
  optional: true
  items:
    - key: ca.crt
      path: ca.crt
{{- end -}}

{{/* Where tls.clientSecret is mounted. */}}
{{- define "kvorum.clientTlsDirectory" -}}
/etc/kvorum/client-tls
{{- end -}}

{{/* The given keys of tls.clientSecret: nodes get only the CA, and jobs only the pair. Takes (list $ keys...). */}}
{{- define "kvorum.clientTlsVolume" -}}
name: client-tls
secret:
  secretName: {{ (first .).Values.tls.clientSecret }}
  defaultMode: 0440
  items:
    {{- range rest . }}
    - key: {{ . }}
      path: {{ . }}
    {{- end }}
{{- end -}}
