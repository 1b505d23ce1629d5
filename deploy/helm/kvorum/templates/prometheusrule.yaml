{{- with .Values.monitoring.rules }}
{{- if .enabled }}
# rules/kvorum.rules.yaml with the runbook URL and the maximum backup age substituted. Every
# release's rules cover all clusters, so each release records its own maximum age for the others to
# respect.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "kvorum.fullname" $ }}{{ include "kvorum.fromNamespace" (list $ .namespace) }}
  {{- include "kvorum.metadata" (list $ "monitoring" .annotations .labels .namespace) | nindent 2 }}
spec:
  {{- $rules := $.Files.Get "rules/kvorum.rules.yaml" }}
  {{- $rules = replace "runbook_url: docs/runbooks/" (printf "runbook_url: %s/" (trimSuffix "/" .runbookBaseUrl)) $rules }}
  {{- $hours := .backupMaxAgeHours | default 26 | int }}
  {{- $age := printf "%d * 3600 unless on (namespace, job) kvorum:backup_max_age:hours != %d" $hours $hours }}
  {{- $rules = replace "26 * 3600" $age $rules | replace "26 hours" (printf "%d hours" $hours) }}
  {{- $rules | nindent 2 }}
    - name: kvorum-backups
      rules:
        - record: kvorum:backup_max_age:hours
          expr: vector({{ $hours }})
          labels:
            namespace: {{ $.Release.Namespace }}
            job: {{ include "kvorum.fullname" $ }}
{{- end }}
{{- end }}
