{{- if include "kvorum.restoreRequest" . }}
# Not a hook, because the pods of a new release become ready only after it has run. When a later
# sync creates it again, the nodes report that the restore is done, or has failed.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "kvorum.restoreName" . }}
  {{- include "kvorum.metadata" (list . "restore") | nindent 2 }}
spec:
  backoffLimit: 6
  # Helm loses track of what a failed upgrade has created, and never deletes it.
  ttlSecondsAfterFinished: {{ .Values.ttlSecondsAfterFinished | default 86400 | int }}
  # Continue after a pod is killed, but never repeat a restore that has reported its failure.
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes:
          operator: In
          values: [1, 2]
        onPodConditions: []
  template:
    {{- include "kvorum.restoreTemplate" . | nindent 4 }}
---
{{- /* Helm does not wait for ordinary Jobs. */}}
{{- $spec := include "kvorum.restoreWaiter" . | fromYaml }}
{{- include "kvorum.hookJob" (dict "root" . "name" "await-restore" "component" "rollout" "hook" "post-install,post-upgrade,post-rollback" "weight" -10 "timeoutSeconds" 0 "backoffLimit" 1 "spec" $spec) }}
{{- with .Values.networkPolicy }}
{{- if .enabled }}
---
# The port on which the nodes take part in a restore, for the pods of this release.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kvorum.fullname" $ }}-restore
  {{- include "kvorum.metadata" (list $ "restore") | nindent 2 }}
spec:
  podSelector:
    {{- include "kvorum.everyNode" $ | nindent 4 }}
  policyTypes:
    - Ingress
  ingress:
    - ports:
        - port: 8002
          protocol: TCP
      from:
        - podSelector:
            matchLabels:
              {{- include "kvorum.releaseLabels" $ | nindent 14 }}
{{- if and .egress.enabled (hasPrefix "s3://" ($.Values.restore.from | default "")) }}
---
{{ include "kvorum.objectStorePolicy" (list $ "restore" "restore-s3") }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
