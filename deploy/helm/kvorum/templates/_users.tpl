{{/* The initial users of a new cluster, and the credentials of the chart's Jobs. */}}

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
The volume with only one user's password. It is optional, because a pre-upgrade hook may run before
the Secret exists. Takes (list $ user).
*/}}
{{- define "kvorum.jobsVolume" -}}
name: users
secret:
  secretName: {{ include "kvorum.usersSecret" (first .) | quote }}
  optional: true
  defaultMode: 0440
  items:
    - key: {{ last . }}
      path: {{ last . }}
{{- end -}}
