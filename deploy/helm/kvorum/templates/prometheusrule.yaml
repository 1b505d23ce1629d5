{{- with .Values.monitoring.rules }}
{{- if .enabled }}
# rules/kvorum.rules.yaml with the runbook URL and the maximum backup age substituted. Every
# release's rules cover all clusters, so each release records its own maximum age for the others to
# respect.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ print (include "kvorum.fullname" $) (include "kvorum.fromNamespace" (list $ .namespace)) | quote }}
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
            namespace: {{ $.Release.Namespace | quote }}
            job: {{ include "kvorum.fullname" $ | quote }}
        {{- if and $.Values.backup.enabled $.Values.backup.follow.enabled }}
        {{- $own := printf "{namespace=%q, job=%q}" $.Release.Namespace (include "kvorum.fullname" $) }}
        # A process that has never reached the cluster leaves no metric for the general rule.
        - alert: KvorumContinuousBackupBehind
          expr: |
            max by (namespace, job) (kvorum_revision{{ $own }})
              unless on (namespace, job) kvorum_backup_restorable_timestamp_seconds
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: "{{ include "kvorum.fullname" $ }}: the continuous backup has never run"
            description: backup.follow is enabled, but its process has not reported to the cluster.
            runbook_url: {{ trimSuffix "/" .runbookBaseUrl }}/continuous-backup-behind.md
        {{- end }}
{{- end }}
{{- end }}
