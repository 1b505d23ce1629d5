{{/* auth.applications, and the OIDC settings with which nodes verify their tokens. */}}

{{/* The applications as a map, without those that are set to null. */}}
{{- define "kvorum.applications" -}}
{{- $found := dict -}}
{{- range $name, $application := .Values.auth.applications -}}
{{- if kindIs "map" $application -}}{{- $_ := set $found $name $application -}}{{- end -}}
{{- end -}}
{{- toYaml $found -}}
{{- end -}}

{{- define "kvorum.oidcIssuer" -}}
{{- (.Values.auth.oidc | default dict).issuer | default "" -}}
{{- end -}}

{{/* The name of an application that logs in with a service account, or empty. */}}
{{- define "kvorum.accountApplication" -}}
{{- $found := "" -}}
{{- range $name, $application := include "kvorum.applications" . | fromYaml -}}
{{- if $application.serviceAccount -}}{{- $found = $name -}}{{- end -}}
{{- end -}}
{{- $found -}}
{{- end -}}

{{/* "true" if the nodes fetch the issuer's keys from the Kubernetes API server, otherwise empty. */}}
{{- define "kvorum.usesApiServer" -}}
{{- if and (include "kvorum.accountApplication" .) (not (include "kvorum.oidcIssuer" .)) }}true{{ end -}}
{{- end -}}

{{/*
The nodes' OIDC settings, as a map. They do not name the applications, so adding one restarts no
pod. The API server's discovery document supplies the issuer's name. Its jwks_uri is not used,
because pods often cannot reach or verify that address.
*/}}
{{- define "kvorum.oidcData" -}}
{{- $data := dict -}}
{{- if include "kvorum.usesApiServer" . -}}
{{- $data = dict
  "OIDC_DISCOVERY_URL" "https://kubernetes.default.svc/.well-known/openid-configuration"
  "OIDC_JWKS_URL" "https://kubernetes.default.svc/openid/v1/jwks"
  "OIDC_CA_FILE" "/etc/kvorum/oidc/ca.crt"
  "OIDC_TOKEN_FILE" "/etc/kvorum/oidc/token"
-}}
{{- else if include "kvorum.oidcIssuer" . -}}
{{- $data = dict "OIDC_ISSUER" (include "kvorum.oidcIssuer" .) -}}
{{- end -}}
{{- if $data -}}
{{- $_ := set $data "OIDC_AUDIENCE" ((.Values.auth.oidc | default dict).audience | default "kvorum") -}}
{{- end -}}
{{- toYaml $data -}}
{{- end -}}

{{/* The node's own token, which Kubernetes requires for those two URLs, and the API server's CA. */}}
{{- define "kvorum.oidcVolume" -}}
name: oidc
projected:
  defaultMode: 0440
  sources:
    - serviceAccountToken:
        path: token
        expirationSeconds: 3600
    - configMap:
        name: kube-root-ca.crt
        items:
          - key: ca.crt
            path: ca.crt
{{- end -}}

{{/* The problems in these values, as a YAML list. `kvorum auth apply` checks the rest. */}}
{{- define "kvorum.applicationProblems" -}}
{{- $problems := list -}}
{{- $applications := include "kvorum.applications" . | fromYaml -}}
{{- if and $applications (not .Values.auth.enabled) -}}
{{- $problems = append $problems "auth.applications has no effect while every client has full access. Set auth.enabled" -}}
{{- end -}}
{{- $account := include "kvorum.accountApplication" . -}}
{{- range $name, $application := $applications -}}
{{- $granted := without (concat ($application.readWrite | default list) ($application.read | default list)) "*" -}}
{{- $declared := keys ($application.retention | default dict) ($application.quota | default dict) | sortAlpha -}}
{{- range concat $granted $declared | uniq -}}
{{- if contains "*" . -}}
{{- $problems = append $problems (printf
  "auth.applications.%s: %s is a prefix, not a pattern. Give the text before the *, or each prefix in full" $name .) -}}
{{- end -}}
{{- end -}}
{{- $subject := $application.subject | default "" -}}
{{- if and $application.existing (or $application.serviceAccount $subject $application.existingSecret) -}}
{{- $problems = append $problems (printf
  "auth.applications.%s is an existing user, which keeps its credentials. Remove serviceAccount, subject and existingSecret" $name) -}}
{{- end -}}
{{- if contains "*" $subject -}}
{{- $problems = append $problems (printf "auth.applications.%s.subject is not a pattern. Give the exact sub claim" $name) -}}
{{- else if and $account (hasPrefix "system:serviceaccount:" $subject) -}}
{{- /* It has the same issuer as the service accounts. */ -}}
{{- else if and $account $subject -}}
{{- $problems = append $problems (printf (cat
  "auth.applications.%s.subject and auth.applications.%s.serviceAccount need different issuers,"
  "but nodes accept only one. Give one of them a password (existingSecret) or an API token instead")
  $name $account) -}}
{{- else if and $subject (not (include "kvorum.oidcIssuer" $)) -}}
{{- $problems = append $problems (printf "auth.applications.%s.subject needs an issuer. Set auth.oidc.issuer, or use serviceAccount" $name) -}}
{{- end -}}
{{- end -}}
{{- range .Values.extraVolumes -}}
{{- if and (eq .name "oidc") (include "kvorum.usesApiServer" $) -}}
{{- $problems = append $problems "extraVolumes contains a volume named oidc, which is reserved by the chart. Rename it" -}}
{{- end -}}
{{- end -}}
{{- toYaml $problems -}}
{{- end -}}
