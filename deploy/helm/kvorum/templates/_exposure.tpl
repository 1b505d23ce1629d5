{{/* Checks that clients outside Kubernetes use TLS, because they send passwords and tokens. */}}

{{/* The hosts of the Ingress that ingress.tls does not cover, as a YAML list. An entry without hosts covers all. */}}
{{- define "kvorum.plainIngressHosts" -}}
{{- $covered := list -}}
{{- range .Values.ingress.tls }}{{ $covered = concat $covered (.hosts | default $.Values.ingress.hosts | default list) }}{{ end -}}
{{- $plain := list -}}
{{- range .Values.ingress.hosts -}}
{{- if not (or (has . $covered) (has (regexReplaceAll "^[^.]+" . "*") $covered)) }}{{ $plain = append $plain . }}{{ end -}}
{{- end -}}
{{- toYaml $plain -}}
{{- end -}}

{{/* The Gateways that the HTTPRoute attaches to without selecting an HTTPS listener, as a YAML list. A Service is in a mesh. */}}
{{- define "kvorum.plainGateways" -}}
{{- $plain := list -}}
{{- range .Values.httpRoute.parentRefs -}}
{{- $section := .sectionName | default "" -}}
{{- $isNamedHttps := and (hasPrefix "https" $section) (not (contains "redirect" $section)) -}}
{{- $isHttps := or (eq (int .port) 443) (and $isNamedHttps (has (int .port) (list 0 8443))) -}}
{{- if and (ne (toString .kind) "Service") (not $isHttps) }}{{ $plain = append $plain .name }}{{ end -}}
{{- end -}}
{{- toYaml (uniq $plain) -}}
{{- end -}}

{{/* The ways into the release that have no TLS, as a YAML list of problems. */}}
{{- define "kvorum.exposureProblems" -}}
{{- $ways := list -}}
{{- if ne .Values.service.type "ClusterIP" -}}
{{- $steps := dict
  "off" "Set tls.mode"
  "optional" "Set tls.stage=required once all clients use https://. Until then, the Service also accepts plain HTTP"
-}}
{{- $settings := dict -}}
{{- range $name, $text := pick (include "kvorum.givenSettings" . | fromJson) "TLS_MODE" "TLS_CERT_FILE" -}}
{{- $_ := set $settings $name ($text | default "unknown") -}}
{{- end -}}
{{- $mode := include "kvorum.tlsModeOf" (list $settings "") -}}
{{- $step := get $steps $mode -}}
{{- range .Values.extraEnv -}}
{{- if and (eq .name "TLS_MODE") (ne $mode "required") -}}
{{- $step = "Remove TLS_MODE from extraEnv, and set tls.mode with tls.stage=required" -}}
{{- end -}}
{{- end -}}
{{- with $step -}}
{{- $ways = append $ways (list (printf "service.type=%s" $.Values.service.type) .) -}}
{{- end -}}
{{- end -}}
{{- with and .Values.ingress.enabled (include "kvorum.plainIngressHosts" . | fromYamlArray) -}}
{{- $ways = append $ways (list "the Ingress" (printf "Add %s to ingress.tls" (join ", " .))) -}}
{{- end -}}
{{- with and .Values.httpRoute.enabled (include "kvorum.plainGateways" . | fromYamlArray) -}}
{{- $ways = append $ways (list "the HTTPRoute" (printf
  "In httpRoute.parentRefs, select the HTTPS listener of %s with port: 443, or with a sectionName that starts with https and no other port"
  (join ", " .))) -}}
{{- end -}}
{{- $problems := list -}}
{{- range $ways -}}
{{- $problems = append $problems (printf (cat
  "%s would carry passwords and data beyond Kubernetes without TLS. %s."
  "If a load balancer or proxy adds TLS, the network is trusted, or clients are still switching to TLS,"
  "set exposeWithoutTls=true")
  (first .) (last .)) -}}
{{- end -}}
{{- toYaml (empty .Values.exposeWithoutTls | ternary $problems list) -}}
{{- end -}}
