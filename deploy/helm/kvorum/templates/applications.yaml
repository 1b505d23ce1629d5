{{- $name := printf "%s-applications" (include "kvorum.fullname" .) }}
{{- /* Once a release has had applications, removing the value removes them, also on a retry. */}}
{{- if and .Values.auth.enabled (or (kindIs "map" .Values.auth.applications) (lookup "v1" "ConfigMap" .Release.Namespace $name)) }}
{{- $directory := "/etc/kvorum/applications" }}
{{- $applications := include "kvorum.applications" . | fromYaml }}
{{- $sources := list (dict "configMap" (dict "name" $name)) }}
{{- range $user, $application := $applications }}
{{- with $application.existingSecret }}
{{- $path := printf "passwords/%s" $user }}
{{- $sources = append $sources (dict "secret" (dict "name" . "items" (list (dict "key" "password" "path" $path)))) }}
{{- $_ := set $application "passwordFile" $path }}
{{- end }}
{{- $_ := unset $application "existingSecret" }}
{{- end }}
# The input of `kvorum auth apply`. A Job of an earlier sync that is still retrying reads it too.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  {{- include "kvorum.metadata" (list . "auth") | nindent 2 }}
data:
  applications.yaml: |
    {{- toYaml (dict "applications" $applications) | nindent 4 }}
---
# This Job may start before the nodes have a leader or users, so it waits and is retried.
{{- $pod := dict "name" "auth" "user" "root" "resources" .Values.rollout.resources "serviceAccountName" (include "kvorum.serviceAccountName" .) }}
{{- $_ := set $pod "args" (list "auth" "apply" (printf "%s/applications.yaml" $directory) "--remove-unlisted" "--timeout" "120s") }}
{{- $_ := set $pod "volumes" (list (dict "name" "applications" "projected" (dict "defaultMode" 0440 "sources" $sources))) }}
{{- $_ := set $pod "volumeMounts" (list (dict "name" "applications" "mountPath" $directory "readOnly" true)) }}
{{- include "kvorum.hookJob" (dict "root" . "name" "auth" "component" "auth"
  "hook" "post-install,post-upgrade,post-rollback" "weight" 10 "timeoutSeconds" 880 "backoffLimit" 6 "pod" $pod) }}
{{- end }}
