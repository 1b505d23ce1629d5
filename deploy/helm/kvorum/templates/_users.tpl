{{/* Authentication: the initial users, the peer secret, and the credentials of the chart's Jobs. */}}

{{/*
auth.stage and auth.peers, or "off" without auth.enabled. `helm upgrade --reuse-values` leaves out
their defaults.
*/}}
{{- define "kvorum.authStage" -}}
{{- .Values.auth.enabled | ternary (.Values.auth.stage | default "required") "off" -}}
{{- end -}}

{{/* This one is also "off" if the values give the nodes a CLUSTER_SECRET_FILE of their own. */}}
{{- define "kvorum.peerStage" -}}
{{- $isOwn := get (.Values.config | default dict) "CLUSTER_SECRET_FILE" -}}
{{- range .Values.extraEnv }}{{ if eq .name "CLUSTER_SECRET_FILE" }}{{ $isOwn = true }}{{ end }}{{ end -}}
{{- and .Values.auth.enabled (not $isOwn) | ternary (.Values.auth.peers | default "required") "off" -}}
{{- end -}}

{{/* The nodes' authentication settings, as a map. */}}
{{- define "kvorum.authData" -}}
{{- $data := dict -}}
{{- $stage := include "kvorum.authStage" . -}}
{{- $peers := include "kvorum.peerStage" . -}}
{{- if ne $stage "off" -}}
{{- /* The directory makes a node require authentication. Empty, it shows the next upgrade that this stage was reached. */ -}}
{{- $_ := set $data "AUTH_SETUP_DIR" (eq $stage "required" | ternary (include "kvorum.usersDirectory" .) "") -}}
{{- end -}}
{{- if ne $peers "off" -}}
{{- $_ := set $data "CLUSTER_SECRET_FILE" (printf "%s/%s" (include "kvorum.peersDirectory" .) $peers) -}}
{{- end -}}
{{- if or (ne $stage "required") (eq (toString .Values.auth.peers) "optional") -}}
{{- $_ := set $data "ALLOW_ANONYMOUS" "true" -}}
{{- end -}}
{{- toYaml $data -}}
{{- end -}}

{{/* The mount path of the peer secret, with one file per value of auth.peers. */}}
{{- define "kvorum.peersDirectory" -}}
/etc/kvorum/peer-secret
{{- end -}}

{{- define "kvorum.peersSecret" -}}
{{- include "kvorum.fullname" . }}-peers
{{- end -}}

{{/* The mount path of the passwords, with one file per user. */}}
{{- define "kvorum.usersDirectory" -}}
/etc/kvorum/users
{{- end -}}

{{- define "kvorum.usersSecret" -}}
{{- .Values.auth.existingSecret | default (printf "%s-users" (include "kvorum.fullname" .)) -}}
{{- end -}}

{{/* The environment variables that authenticate a Job's kvorum command. Takes (list $ user). */}}
{{- define "kvorum.jobsEnv" -}}
{{- if (first .).Values.auth.enabled -}}
- name: KVORUM_USER
  value: {{ last . }}
- name: KVORUM_PASSWORD_FILE
  value: {{ include "kvorum.usersDirectory" . }}/{{ last . }}
{{- end -}}
{{- end -}}

{{/*
The volume with only one user's password. Takes (list $ user precedesRelease): a pre-upgrade hook may
run before auth.existingSecret exists.
*/}}
{{- define "kvorum.jobsVolume" -}}
name: users
secret:
  secretName: {{ include "kvorum.usersSecret" (first .) | quote }}
  {{- if and (last .) (first .).Values.auth.existingSecret }}
  optional: true
  {{- end }}
  defaultMode: 0440
  items:
    - key: {{ index . 1 }}
      path: {{ index . 1 }}
{{- end -}}
