{{/* TLS settings for the nodes and their clients. */}}

{{/* The mount path of the certificate and CA in all pods. */}}
{{- define "kvorum.tlsDirectory" -}}
/etc/kvorum/tls
{{- end -}}

{{/* tls.mode. YAML reads an unquoted off as false. */}}
{{- define "kvorum.tlsMode" -}}
{{- .Values.tls.mode | default "off" -}}
{{- end -}}

{{/* "true" if the values give the nodes a PEER_TLS_CERT_FILE of their own, otherwise empty. */}}
{{- define "kvorum.hasOwnPeerCertificate" -}}
{{- $isOwn := get (.Values.config | default dict) "PEER_TLS_CERT_FILE" -}}
{{- range .Values.extraEnv }}{{ if eq .name "PEER_TLS_CERT_FILE" }}{{ $isOwn = true }}{{ end }}{{ end -}}
{{- if $isOwn }}true{{ end -}}
{{- end -}}

{{/* tls.peers, or "off" with such a file. YAML reads an unquoted off as false. */}}
{{- define "kvorum.peerTls" -}}
{{- include "kvorum.hasOwnPeerCertificate" . | empty | ternary (.Values.tls.peers | default "off") "off" -}}
{{- end -}}

{{/* Where the nodes' certificate comes from: generated, cert-manager or existing. Empty if they need none. */}}
{{- define "kvorum.certificateSource" -}}
{{- if ne (include "kvorum.tlsMode" .) "off" -}}
{{- .Values.tls.mode -}}
{{- else if .Values.certificates.enabled -}}
{{- empty .Values.certificates.existingSecret | ternary "cert-manager" "existing" -}}
{{- else if ne (include "kvorum.peerTls" .) "off" -}}
generated
{{- end -}}
{{- end -}}

{{/* The client TLS mode: off, optional or required. */}}
{{- define "kvorum.tlsStage" -}}
{{- eq (include "kvorum.tlsMode" .) "off" | ternary "off" .Values.tls.stage -}}
{{- end -}}

{{/* The URL scheme for clients. It stays http until TLS is required. */}}
{{- define "kvorum.scheme" -}}
{{- eq (include "kvorum.tlsStage" .) "required" | ternary "https" "http" -}}
{{- end -}}

{{- define "kvorum.certificateSecret" -}}
{{- $isOwn := has (include "kvorum.certificateSource" .) (list "generated" "cert-manager") -}}
{{- $given := $isOwn | ternary "" .Values.certificates.existingSecret -}}
{{- $given | default (printf "%s-tls" (include "kvorum.fullname" .)) -}}
{{- end -}}

{{/* "true" if cert-manager issues the certificate, otherwise empty. */}}
{{- define "kvorum.isIssued" -}}
{{- if eq (include "kvorum.certificateSource" .) "cert-manager" }}true{{ end -}}
{{- end -}}

{{/*
The DNS names of the pods and Services, as a YAML list. It always includes those of read replicas,
because a generated certificate is not reissued when replicas are added.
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

{{/* The nodes' TLS settings, as a map. */}}
{{- define "kvorum.tlsData" -}}
{{- $data := dict -}}
{{- $directory := include "kvorum.tlsDirectory" . -}}
{{- if ne (include "kvorum.tlsMode" .) "off" -}}
{{- $_ := set $data "TLS_MODE" .Values.tls.stage -}}
{{- $_ := set $data "TLS_CERT_FILE" (printf "%s/tls.crt" $directory) -}}
{{- $_ := set $data "TLS_KEY_FILE" (printf "%s/tls.key" $directory) -}}
{{- if .Values.tls.clientSecret -}}
{{- $_ := set $data "TLS_CLIENT_CA_FILE" (printf "%s/ca.crt" (include "kvorum.clientTlsDirectory" .)) -}}
{{- end -}}
{{- if .Values.tls.requireClientCertificate -}}
{{- $_ := set $data "TLS_CLIENT_CERT_REQUIRED" "true" -}}
{{- end -}}
{{- end -}}
{{- if ne (include "kvorum.peerTls" .) "off" -}}
{{- $_ := set $data "PEER_TLS_MODE" (include "kvorum.peerTls" .) -}}
{{- $_ := set $data "PEER_TLS_CERT_FILE" (printf "%s/tls.crt" $directory) -}}
{{- $_ := set $data "PEER_TLS_KEY_FILE" (printf "%s/tls.key" $directory) -}}
{{- $_ := set $data "PEER_TLS_CA_FILE" (printf "%s/ca.crt" $directory) -}}
{{- end -}}
{{- toYaml $data -}}
{{- end -}}

{{/* The environment variable that makes kvorum commands trust the CA. */}}
{{- define "kvorum.trustEnv" -}}
{{- if and (ne (include "kvorum.tlsMode" .) "off") (not .Values.tls.publicAuthority) -}}
- name: KVORUM_CACERT
  value: {{ include "kvorum.tlsDirectory" . }}/ca.crt
{{- end -}}
{{- end -}}

{{/*
The CA volume of a Job, without the private key. Takes (list $ isOptional): a pre-upgrade hook may run
before a Secret exists that the chart does not generate, and other pods wait for it.
*/}}
{{- define "kvorum.authorityVolume" -}}
name: authority
secret:
  secretName: {{ include "kvorum.certificateSecret" (first .) | quote }}
  {{- if and (last .) (ne (include "kvorum.tlsMode" (first .)) "generated") }}
  optional: true
  {{- end }}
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
  secretName: {{ (first .).Values.tls.clientSecret | quote }}
  defaultMode: 0440
  items:
    {{- range rest . }}
    - key: {{ . }}
      path: {{ . }}
    {{- end }}
{{- end -}}
