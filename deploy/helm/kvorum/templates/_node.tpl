{{/* The settings and credentials of a node, which its pod shares with the pods of a restore. */}}

{{/*
The variables of a node, as a YAML list with one entry for each name. Kubernetes expands $(NAME) only
in env, and only if NAME is defined earlier, so the order matters.
*/}}
{{- define "kvorum.nodeVariables" -}}
{{- $variables := include "kvorum.uniqueVariables" (include "kvorum.variableDefinitions" . | fromYamlArray) -}}
{{- range $name := list "REST_URL" "OTEL_RESOURCE_ATTRIBUTES" -}}
{{- if contains "$(" (get ($.Values.config | default dict) $name | toString) -}}
{{- $variables = include "kvorum.movedAfterReferences" (list $ $name (fromYamlArray $variables)) -}}
{{- end -}}
{{- end -}}
{{- $variables -}}
{{- end -}}

{{/*
Move a variable after those that it refers to, and return the YAML list. Takes (list $ name variables).

References that Kubernetes already expands keep their values. The variable therefore never passes one
that refers to it, or one that overrides a value which it takes from the ConfigMap.
*/}}
{{- define "kvorum.movedAfterReferences" -}}
{{- $name := index . 1 -}}
{{- $settings := include "kvorum.configData" (first .) | fromYaml -}}
{{- $before := list -}}
{{- $moved := list -}}
{{- $after := list -}}
{{- $needed := list -}}
{{- $isBlocked := false -}}
{{- range $variable := last . -}}
{{- $references := include "kvorum.references" .value | fromJsonArray -}}
{{- if eq .name $name -}}
{{- $moved = list $variable -}}
{{- $needed = $references -}}
{{- else if not $moved -}}
{{- $before = append $before $variable -}}
{{- else -}}
{{- $after = append $after $variable -}}
{{- $isNeeded := has .name $needed -}}
{{- $isBlocked = or $isBlocked (has $name $references) (and $isNeeded (hasKey $settings .name)) -}}
{{- if and $isNeeded (not $isBlocked) -}}
{{- $before = concat $before $after -}}
{{- $after = list -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml (concat $before $moved $after) -}}
{{- end -}}

{{/* The names that a value refers to as $(NAME), as a JSON list. $$ is an escaped dollar sign. */}}
{{- define "kvorum.references" -}}
{{- $names := list -}}
{{- range without (regexFindAll "\\$\\$|\\$\\([^)]+\\)" (toString .) -1) "$$" -}}
{{- $names = append $names (trimPrefix "$(" . | trimSuffix ")") -}}
{{- end -}}
{{- toJson (uniq $names) -}}
{{- end -}}

{{/* The chart's variables for a node and those of extraEnv, as a YAML list that may repeat a name. */}}
{{- define "kvorum.variableDefinitions" -}}
- name: POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
- name: POD_NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
- name: NODE_NAME
  valueFrom:
    fieldRef:
      fieldPath: spec.nodeName
- name: SELF_ID
  value: $(POD_NAME)
- name: SELF_ADDRESS
  value: $(POD_NAME).{{ include "kvorum.headless" . }}.$(POD_NAMESPACE).svc.{{ .Values.clusterDomain }}:8001
{{- if kindIs "invalid" (index (.Values.config | default dict) "SELF_MACHINE") }}
- name: SELF_MACHINE
  value: $(NODE_NAME)
{{- end }}
{{- if kindIs "invalid" (index (.Values.config | default dict) "SELF_ZONE") }}
{{- /* Kubernetes 1.35 and newer copy this label from the machine. Otherwise it is empty. */}}
- name: SELF_ZONE
  valueFrom:
    fieldRef:
      fieldPath: metadata.labels['topology.kubernetes.io/zone']
{{- end }}
- name: RESTORE_REQUEST_FILE
  value: /etc/kvorum/desired/restore
- name: OTEL_RESOURCE_ATTRIBUTES
  value: {{ include "kvorum.resourceAttributes" . | quote }}
{{- $url := index (.Values.config | default dict) "REST_URL" }}
{{- if not (kindIs "invalid" $url) }}
- name: REST_URL
  value: {{ $url | quote }}
{{- end }}
{{- if eq (include "kvorum.scheme" .) "https" }}
{{- /* For commands that an operator runs in the pod. */}}
{{- with include "kvorum.trustEnv" . }}{{ . | nindent 0 }}{{ end }}
{{- end }}
{{- range $variable := .Values.extraEnv }}
{{- if kindIs "bool" .value }}
{{- $variable = set (deepCopy .) "value" (include "kvorum.settingText" (list $ .name .value)) }}
{{- end }}
{{- toYaml (list $variable) | nindent 0 }}
{{- end }}
{{- /* In the ConfigMap, Kubernetes would not expand these. */}}
{{- range $name, $url := pick (.Values.config | default dict) "OTEL_EXPORTER_OTLP_ENDPOINT" "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT" }}
{{- if contains "$(" (toString $url) }}
- name: {{ $name }}
  value: {{ $url | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* The ConfigMaps and Secrets from which a node reads further variables, as a YAML list. */}}
{{- define "kvorum.nodeEnvFrom" -}}
- configMapRef:
    name: {{ include "kvorum.fullname" . | quote }}
{{- with .Values.existingSecret }}
- secretRef:
    name: {{ . | quote }}
{{- end }}
{{- with .Values.extraEnvFrom }}
{{- toYaml . | nindent 0 }}
{{- end }}
{{- end -}}

{{/* The volume mounts of a node, as a YAML list. */}}
{{- define "kvorum.nodeMounts" -}}
- name: data
  mountPath: /var/lib/kvorum
- name: tmp
  mountPath: /tmp
- name: kvorum-desired
  mountPath: /etc/kvorum/desired
  readOnly: true
{{- if include "kvorum.certificateSource" . }}
- name: tls
  mountPath: {{ include "kvorum.tlsDirectory" . }}
  readOnly: true
{{- end }}
{{- if .Values.tls.clientSecret }}
- name: client-tls
  mountPath: {{ include "kvorum.clientTlsDirectory" . }}
  readOnly: true
{{- end }}
{{- if .Values.auth.enabled }}
- name: users
  mountPath: {{ include "kvorum.usersDirectory" . }}
  readOnly: true
{{- end }}
{{- if ne (include "kvorum.peerStage" .) "off" }}
- name: kvorum-peers
  mountPath: {{ include "kvorum.peersDirectory" . }}
  readOnly: true
{{- end }}
{{- if include "kvorum.usesApiServer" . }}
- name: oidc
  mountPath: /etc/kvorum/oidc
  readOnly: true
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{- toYaml . | nindent 0 }}
{{- end }}
{{- end -}}

{{/* The volumes of a node, except its PVC, as a YAML list. */}}
{{- define "kvorum.nodeVolumes" -}}
- name: tmp
  emptyDir:
    sizeLimit: 64Mi
- name: kvorum-desired
  configMap:
    name: {{ include "kvorum.desiredName" . }}
{{- if not .Values.persistence.enabled }}
- name: data
  emptyDir:
    sizeLimit: {{ .Values.persistence.size }}
{{- end }}
{{- if include "kvorum.certificateSource" . }}
- name: tls
  secret:
    secretName: {{ include "kvorum.certificateSecret" . | quote }}
    defaultMode: 0440
{{- end }}
{{- if .Values.tls.clientSecret }}
- {{ include "kvorum.clientTlsVolume" (list . "ca.crt") | nindent 2 | trim }}
{{- end }}
{{- if .Values.auth.enabled }}
- name: users
  secret:
    secretName: {{ include "kvorum.usersSecret" . | quote }}
    defaultMode: 0440
{{- end }}
{{- if ne (include "kvorum.peerStage" .) "off" }}
- name: kvorum-peers
  secret:
    secretName: {{ include "kvorum.peersSecret" . }}
    defaultMode: 0440
{{- end }}
{{- if include "kvorum.usesApiServer" . }}
- {{ include "kvorum.oidcVolume" . | nindent 2 | trim }}
{{- end }}
{{- with .Values.extraVolumes }}
{{- toYaml . | nindent 0 }}
{{- end }}
{{- end -}}
