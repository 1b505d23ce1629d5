{{/* Node settings. */}}

{{/* The settings that the chart derives. .Values.config must not set them. */}}
{{- define "kvorum.ownedVariables" -}}
SELF_ID SELF_ADDRESS OTHER_NODES REST_ADDRESS LISTEN_ADDRESS DATA_DIR READ_REPLICA RESTORE_REQUEST_FILE RESTORE_PORT
{{- end -}}

{{/*
Format a value for a node. Helm parses numbers in values files as floats, and would print 2147483648
as 2.147483648e+09.
*/}}
{{- define "kvorum.scalar" -}}
{{- if and (kindIs "float64" .) (eq . (floor .)) -}}
{{- int64 . -}}
{{- else -}}
{{- . -}}
{{- end -}}
{{- end -}}

{{/* The host names of the Ingress and the HTTPRoute, without wildcards, as a YAML list. */}}
{{- define "kvorum.outerHosts" -}}
{{- $hosts := list -}}
{{- if .Values.ingress.enabled -}}{{- $hosts = concat $hosts (.Values.ingress.hosts | default list) -}}{{- end -}}
{{- if .Values.httpRoute.enabled -}}{{- $hosts = concat $hosts (.Values.httpRoute.hostnames | default list) -}}{{- end -}}
{{- include "kvorum.withoutPatterns" $hosts -}}
{{- end -}}

{{/* The distinct names in a list, without wildcards, as a YAML list. */}}
{{- define "kvorum.withoutPatterns" -}}
{{- $names := list -}}
{{- range $name := uniq . -}}
{{- if not (hasPrefix "*" $name) -}}{{- $names = append $names $name -}}{{- end -}}
{{- end -}}
{{- toYaml $names -}}
{{- end -}}

{{/*
The origins of the Ingress and the HTTPRoute, which are allowed to write. Over plain HTTP, browsers
do not mark requests as same-origin.
*/}}
{{- define "kvorum.origins" -}}
{{- $origins := list -}}
{{- range include "kvorum.outerHosts" . | fromYamlArray -}}
{{- $origins = concat $origins (list (printf "http://%s" .) (printf "https://%s" .)) -}}
{{- end -}}
{{- join "," $origins -}}
{{- end -}}

{{/*
The host names that the Jobs and the Ingress use. Nodes need them in ALLOWED_HOSTS to serve anonymous
clients, or if that setting has other names.
*/}}
{{- define "kvorum.hosts" -}}
{{- $inner := include "kvorum.withoutPatterns" (include "kvorum.certificateNames" . | fromYamlArray) | fromYamlArray -}}
{{- concat $inner (include "kvorum.outerHosts" . | fromYamlArray) | uniq | join "," -}}
{{- end -}}

{{/*
The names of the headless Services and of their pods, as a YAML list, in each form that a pod's DNS
search path resolves.
*/}}
{{- define "kvorum.podHosts" -}}
{{- $hosts := list -}}
{{- $namespace := .Release.Namespace -}}
{{- $domains := list "" (print "." $namespace) (print "." $namespace ".svc") (print "." $namespace ".svc." .Values.clusterDomain) -}}
{{- range $set, $count := dict (include "kvorum.fullname" .) .Values.replicaCount (include "kvorum.readName" .) .Values.readReplicas -}}
{{- range $domain := $domains -}}
{{- $service := printf "%s-headless%s" $set $domain -}}
{{- $hosts = append $hosts $service -}}
{{- range $ordinal := until (int $count) -}}
{{- $hosts = append $hosts (printf "%s-%d.%s" $set $ordinal $service) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml $hosts -}}
{{- end -}}

{{/*
The settings of all pods, except what depends on their number: OTHER_NODES and kvorum.podHosts.
*/}}
{{- define "kvorum.configData" -}}
{{- $data := dict
  "DATA_DIR" "/var/lib/kvorum"
  "LISTEN_ADDRESS" (printf "%s:8001" .Values.bindAddress)
  "REST_ADDRESS" (printf "%s:8081" .Values.bindAddress)
  "WAIT_FOR_ALL_NODES" "true"
-}}
{{- with include "kvorum.peerAlias" . -}}
{{- $_ := set $data "PEER_ALIAS" . -}}
{{- end -}}
{{- if .Values.etcd.enabled -}}
{{- $_ := set $data "ETCD_ADDRESS" (printf "%s:2379" .Values.bindAddress) -}}
{{- end -}}
{{- $data = merge $data (include "kvorum.tlsData" . | fromYaml) (include "kvorum.oidcData" . | fromYaml) -}}
{{- $data = merge $data (include "kvorum.authData" . | fromYaml) -}}
{{- with include "kvorum.origins" . -}}
{{- $_ := set $data "ALLOWED_ORIGINS" . -}}
{{- end -}}
{{- range $name, $value := omit (.Values.config | default dict) "OTEL_RESOURCE_ATTRIBUTES" "REST_URL" -}}
{{- if not (kindIs "invalid" $value) -}}
{{- $_ := set $data $name (include "kvorum.settingText" (list $ $name $value)) -}}
{{- end -}}
{{- end -}}
{{- $hosts := get $data "ALLOWED_HOSTS" | trim -}}
{{- if or $hosts (ne (include "kvorum.authStage" .) "required") -}}
{{- $_ := set $data "ALLOWED_HOSTS" (list (include "kvorum.hosts" .) $hosts | compact | join ",") -}}
{{- end -}}
{{- toYaml $data -}}
{{- end -}}

{{/* OpenTelemetry resource attributes: those from Kubernetes, plus any from config. */}}
{{- define "kvorum.resourceAttributes" -}}
k8s.namespace.name=$(POD_NAMESPACE),k8s.pod.name=$(POD_NAME),k8s.node.name=$(NODE_NAME)
{{- printf ",k8s.statefulset.name=%s,k8s.container.name=kvorum" (include "kvorum.fullname" .) }}
{{- with get (.Values.config | default dict) "OTEL_RESOURCE_ATTRIBUTES" }},{{ . }}{{ end -}}
{{- end -}}

{{/* The URL of the trace collector in config, or nothing. */}}
{{- define "kvorum.otlpEndpoint" -}}
{{- $config := .Values.config | default dict -}}
{{- get $config "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT" | default (get $config "OTEL_EXPORTER_OTLP_ENDPOINT") | default "" | trim -}}
{{- end -}}

{{/*
The OTLP protocol: "http" if config or extraEnv selects it, "unknown" if a variable that Helm cannot
read may select it, and otherwise "grpc".
*/}}
{{- define "kvorum.otlpProtocol" -}}
{{- $names := list "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL" "OTEL_EXPORTER_OTLP_PROTOCOL" -}}
{{- $given := merge (dict) (.Values.config | default dict) -}}
{{- $isUnknown := or .Values.existingSecret .Values.extraEnvFrom -}}
{{- range .Values.extraEnv -}}
{{- $_ := set $given .name .value -}}
{{- if and (has .name $names) (or .valueFrom (contains "$(" (toString .value))) }}{{ $isUnknown = true }}{{ end -}}
{{- end -}}
{{- $protocol := get $given (first $names) | default (get $given (last $names)) -}}
{{- if eq ($protocol | toString | trim | lower) "http/protobuf" }}http{{ else if $isUnknown }}unknown{{ else }}grpc{{ end -}}
{{- end -}}

{{/*
The ports of the trace collector, separated by spaces: the one in its URL, and the protocol's default
port, which the collector's Service may target. An unknown protocol counts as HTTP if the URL has a
path. If the URL is unknown, both default ports. urlParse is not used, because it rejects some
references to variables.
*/}}
{{- define "kvorum.otlpPorts" -}}
{{- with include "kvorum.otlpEndpoint" . | lower -}}
{{- $protocol := include "kvorum.otlpProtocol" $ -}}
{{- $port := regexFind "//[^/?#]*" . | regexFind ":[0-9]+$" | trimPrefix ":" | default (hasPrefix "https:" . | ternary "443" "") -}}
{{- $isHttp := or (eq $protocol "http") (and (eq $protocol "unknown") (regexMatch "//[^/?#]*/[^?#]" .)) -}}
{{- $ports := $isHttp | ternary (list ($port | default "80") "4318") (list ($port | default "4317") "4317") -}}
{{- $ports | uniq | join " " -}}
{{- else -}}
4317 4318
{{- end -}}
{{- end -}}

{{/* Warnings for the notes about each $(NAME) in config that stays as it is. */}}
{{- define "kvorum.referenceWarnings" -}}
{{- $expanded := list "REST_URL" "OTEL_RESOURCE_ATTRIBUTES" "OTEL_EXPORTER_OTLP_ENDPOINT" "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT" -}}
{{- $settings := include "kvorum.configData" . | fromYaml -}}
{{- $positions := dict -}}
{{- range $position, $variable := include "kvorum.nodeVariables" . | fromYamlArray }}{{ $_ := set $positions .name $position }}{{ end -}}
{{- range $name, $value := .Values.config -}}
{{- range include "kvorum.references" $value | fromJsonArray -}}
{{- if not (has $name $expanded) }}
- config.{{ $name }} contains $({{ . }}), which is not expanded there. Move the setting to extraEnv.
{{- else if hasKey $settings . }}
{{- else if hasKey $positions . }}
{{- if gt (get $positions .) (get $positions $name) }}
- config.{{ $name }} contains $({{ . }}), which is defined too late to be expanded. In extraEnv, put {{ . }}
  first, before any variable that refers to $({{ $name }}).
{{- end -}}
{{- else if not (or $.Values.existingSecret $.Values.extraEnvFrom) }}
- config.{{ $name }} contains $({{ . }}), but the chart does not define that variable.
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
