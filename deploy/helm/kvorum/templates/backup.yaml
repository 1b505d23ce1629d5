{{- with .Values.backup }}
{{- if .enabled }}
{{- $fullname := include "kvorum.fullname" $ }}
{{- $follow := .follow }}
{{- $toClaim := .persistence.enabled }}
{{- $destination := "/backups" }}
{{- $pod := dict "root" $ "name" "backup" "resources" .resources }}
{{- $_ := set $pod "serviceAccountName" (.serviceAccountName | default (include "kvorum.serviceAccountName" $)) }}
{{- if $toClaim }}
{{- $claim := dict "claimName" (.persistence.existingClaim | default (printf "%s-backup" $fullname)) }}
{{- $_ := set $pod "volumes" (concat (list (dict "name" "backups" "persistentVolumeClaim" $claim)) (.extraVolumes | default list)) }}
{{- $_ := set $pod "volumeMounts" (concat (list (dict "name" "backups" "mountPath" $destination)) (.extraVolumeMounts | default list)) }}
{{- $_ := set $pod "env" .extraEnv }}
{{- else }}
{{- $destination = printf "s3://%s" (trimSuffix "/" (printf "%s/%s" .s3.bucket (trimPrefix "/" .s3.prefix))) }}
{{- $volumes := .extraVolumes | default list }}
{{- $mounts := .extraVolumeMounts | default list }}
{{- $env := include "kvorum.s3Env" . | fromYamlArray }}
{{- if and $follow.enabled .s3.existingSecret }}
{{- /* The kubelet updates files when the Secret changes, but not variables. */}}
{{- $items := list (dict "key" .s3.accessKeyIdKey "path" "id") (dict "key" .s3.secretAccessKeyKey "path" "secret") }}
{{- $volumes = append $volumes (dict "name" "s3-keys" "secret" (dict "secretName" .s3.existingSecret "defaultMode" 0440 "items" $items)) }}
{{- $mounts = append $mounts (dict "name" "s3-keys" "mountPath" "/etc/kvorum/s3" "readOnly" true) }}
{{- $env = append $env (dict "name" "AWS_ACCESS_KEY_ID_FILE" "value" "/etc/kvorum/s3/id") }}
{{- $env = append $env (dict "name" "AWS_SECRET_ACCESS_KEY_FILE" "value" "/etc/kvorum/s3/secret") }}
{{- end }}
{{- $_ := set $pod "volumes" $volumes }}
{{- $_ := set $pod "volumeMounts" $mounts }}
{{- $_ := set $pod "env" (concat $env (.extraEnv | default list)) }}
{{- end }}
{{- $extra := .extraArgs | default list }}
{{- $options := list "--keep" (.keep | int | toString) "--prefix" (.prefix | default $fullname) }}
{{- $args := concat (list "backup" $destination) (include "kvorum.optionsUnlessGiven" (list $options $extra) | fromJsonArray) }}
{{- range .encryptTo }}
{{- $args = concat $args (list "--encrypt-to" .) }}
{{- end }}
{{- if $follow.enabled }}
{{- $lag := printf "%ds" ($follow.maxLagSeconds | default 10 | int) }}
{{- $every := printf "%dh" ($follow.fullEveryHours | default 24 | int) }}
{{- $times := include "kvorum.optionsUnlessGiven" (list (list "--max-lag" $lag "--full-every" $every) $extra) | fromJsonArray }}
{{- $args = concat $args (list "--follow") $times (list "--probe-port" "8082") }}
{{- $_ := set $pod "probePort" 8082 }}
{{- $_ := set $pod "restartPolicy" "Always" }}
{{- end }}
{{- $_ := set $pod "args" (concat $args $extra) }}
{{- if $follow.enabled }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $fullname }}-backup
  {{- include "kvorum.metadata" (list $ "backup") | nindent 2 }}
spec:
  replicas: {{ ternary 0 1 .suspend }}
  # Only one pod can mount the volume. With a bucket, the old pod follows until the new one is ready.
  strategy:
    type: {{ ternary "Recreate" "RollingUpdate" $toClaim }}
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- include "kvorum.releaseLabels" $ | nindent 6 }}
      app.kubernetes.io/component: backup
  template:
    metadata:
      labels:
        {{- include "kvorum.jobPodLabels" (list $ "backup") | nindent 8 }}
      annotations:
        {{- include "kvorum.podAnnotations" (list .podAnnotations $.Values.jobPodAnnotations) | nindent 8 }}
    spec:
      {{- include "kvorum.commandPod" $pod | nindent 6 }}
{{- else }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $fullname }}-backup
  {{- include "kvorum.metadata" (list $ "backup") | nindent 2 }}
spec:
  schedule: {{ .schedule | quote }}
  {{- with .timeZone }}
  timeZone: {{ . | quote }}
  {{- end }}
  suspend: {{ .suspend }}
  concurrencyPolicy: Forbid
  # Skip a run that is later than this. Without a deadline, 100 missed runs stop the CronJob.
  startingDeadlineSeconds: {{ .startingDeadlineSeconds }}
  successfulJobsHistoryLimit: {{ .successfulJobsHistoryLimit }}
  failedJobsHistoryLimit: {{ .failedJobsHistoryLimit }}
  jobTemplate:
    metadata:
      labels:
        {{- include "kvorum.jobPodLabels" (list $ "backup") | nindent 8 }}
    spec:
      backoffLimit: {{ .backoffLimit }}
      {{- with $.Values.ttlSecondsAfterFinished }}
      ttlSecondsAfterFinished: {{ int . }}
      {{- end }}
      activeDeadlineSeconds: {{ .timeoutSeconds }}
      template:
        metadata:
          labels:
            {{- include "kvorum.jobPodLabels" (list $ "backup") | nindent 12 }}
          annotations:
            {{- include "kvorum.podAnnotations" (list .podAnnotations $.Values.jobPodAnnotations) | nindent 12 }}
        spec:
          {{- include "kvorum.commandPod" $pod | nindent 10 }}
{{- end }}
{{- if and $toClaim (not .persistence.existingClaim) }}
---
# Kept after uninstall, so that a cluster that was deleted by mistake can be restored.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $fullname }}-backup
  {{- $annotations := merge (dict "helm.sh/resource-policy" "keep") (.persistence.annotations | default dict) }}
  {{- include "kvorum.metadata" (list $ "backup" $annotations) | nindent 2 }}
spec:
  accessModes:
    {{- toYaml .persistence.accessModes | nindent 4 }}
  {{- with .persistence.storageClass }}
  storageClassName: {{ eq . "-" | ternary "" . | quote }}
  {{- end }}
  resources:
    requests:
      storage: {{ .persistence.size }}
{{- end }}
{{- end }}
{{- end }}

{{/*
The environment variables for the object store's address and credentials. Takes .Values.backup.
*/}}
{{- define "kvorum.s3Env" -}}
{{- with .s3.region }}
- name: AWS_REGION
  value: {{ . | quote }}
{{- end }}
{{- with .s3.endpoint }}
- name: S3_ENDPOINT
  value: {{ . | quote }}
{{- end }}
{{- if and .s3.existingSecret (not (.follow | default dict).enabled) }}
- name: AWS_ACCESS_KEY_ID
  valueFrom:
    secretKeyRef:
      name: {{ .s3.existingSecret | quote }}
      key: {{ .s3.accessKeyIdKey | quote }}
- name: AWS_SECRET_ACCESS_KEY
  valueFrom:
    secretKeyRef:
      name: {{ .s3.existingSecret | quote }}
      key: {{ .s3.secretAccessKeyKey | quote }}
{{- end }}
{{- end }}
