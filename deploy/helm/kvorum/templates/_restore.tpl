{{/* Restores. service/kvorum/restore/in_place/plan.py explains how the Job and the nodes work together. */}}

{{/*
The bootstrap values, completed with their defaults and those of the backups. Takes (list $ values).
*/}}
{{- define "kvorum.sourceValues" -}}
{{- $root := index . 0 -}}
{{- $values := merge (deepCopy (index . 1 | default dict)) (dict "users" "latest" "timeoutSeconds" 3600) -}}
{{- $_ := set $values "s3" (merge ($values.s3 | default dict) $root.Values.backup.s3) -}}
{{- with $root.Values.backup.persistence -}}
{{- if and .enabled (not $values.existingClaim) -}}
{{- $_ := set $values "existingClaim" (.existingClaim | default (printf "%s-backup" (include "kvorum.fullname" $root))) -}}
{{- end -}}
{{- end -}}
{{- toYaml $values -}}
{{- end -}}

{{/* The arguments that select what is restored, as a YAML list. Takes the result of kvorum.sourceValues. */}}
{{- define "kvorum.restoreSource" -}}
{{- $restore := . -}}
{{- $args := list -}}
{{- $options := dict
  "--from" $restore.from
  "--until" $restore.until
  "--until-revision" $restore.untilRevision
  "--chain" $restore.chain
  "--users" $restore.users -}}
{{- range $option, $value := $options -}}
{{- if and (not (kindIs "invalid" $value)) (ne (toString $value) "") -}}
{{- $args = concat $args (list $option (include "kvorum.scalar" $value)) -}}
{{- end -}}
{{- end -}}
{{- toYaml $args -}}
{{- end -}}

{{/*
The spec of a pod that runs `kvorum rollout restore` with the settings and credentials of a node, and
a scratch directory in place of its volume. Takes a dict: root, args, timeoutSeconds and resources.
*/}}
{{- define "kvorum.restorePod" -}}
{{- $root := .root -}}
{{- $volumes := dict "data" (dict "emptyDir" dict) -}}
{{- range include "kvorum.nodeVolumes" $root | fromYamlArray -}}
{{- if not (or .persistentVolumeClaim .ephemeral (eq .name "data")) }}{{ $_ := set $volumes .name . }}{{ end -}}
{{- end -}}
{{- $mounts := list -}}
{{- $used := list -}}
{{- range include "kvorum.nodeMounts" $root | fromYamlArray -}}
{{- if hasKey $volumes .name -}}
{{- $renamed := dict "name" (printf "node-%s" .name | trunc 63) -}}
{{- $used = append $used (merge (dict) $renamed (get $volumes .name)) -}}
{{- $mounts = append $mounts (merge (dict) $renamed .) -}}
{{- end -}}
{{- end -}}
{{- $args := list "rollout" "restore" "--timeout" (printf "%ds" (int .timeoutSeconds)) -}}
{{- $args = concat $args (list "--replicas" ($root.Values.replicaCount | int | toString) "--members" (include "kvorum.memberPattern" $root)) -}}
{{- if $root.Values.readReplicas }}{{ $args = concat $args (include "kvorum.readArguments" $root | fromYamlArray) }}{{ end -}}
{{- $env := include "kvorum.nodeVariables" $root | fromYamlArray -}}
{{- $container := merge (include "kvorum.containerBasics" $root | fromYaml) (dict
  "name" "restore"
  "args" (concat $args .args)
  "env" $env
  "envFrom" (include "kvorum.nodeEnvFrom" $root | fromYamlArray)
  "volumeMounts" $mounts
  "resources" (.resources | default dict)) -}}
{{- $spec := print (include "kvorum.podBasics" $root) (include "kvorum.placement" $root) | fromYaml -}}
{{- merge $spec (dict
  "restartPolicy" "Never"
  "serviceAccountName" (include "kvorum.serviceAccountName" $root)
  "containers" (list $container)
  "volumes" (uniq $used)) | toYaml -}}
{{- end -}}

{{/*
The pod template of a Job that can read a backup. Takes a dict: root, source (the result of
kvorum.sourceValues), args, and optionally isForCommand, if the backup is chosen later.
*/}}
{{- define "kvorum.restoreTemplate" -}}
{{- $root := .root -}}
{{- $restore := .source -}}
{{- $backup := $root.Values.backup -}}
{{- $args := .args -}}
{{- $volumes := $backup.extraVolumes | default list -}}
{{- $mounts := $backup.extraVolumeMounts | default list -}}
{{- $env := list -}}
{{- $fields := dict "serviceAccountName" $backup.serviceAccountName -}}
{{- /* Secrets are optional, so that the Job of a later sync starts after they were deleted. */ -}}
{{- with $restore.identitySecret -}}
{{- $args = concat $args (list "--identity-dir" "/etc/kvorum/identity") -}}
{{- $volumes = append $volumes (dict "name" "identity" "secret" (dict "secretName" . "optional" true "defaultMode" 0440)) -}}
{{- $mounts = append $mounts (dict "name" "identity" "mountPath" "/etc/kvorum/identity" "readOnly" true) -}}
{{- end -}}
{{- $isS3 := hasPrefix "s3://" ($restore.from | default "") -}}
{{- $mountsClaim := and $restore.from (not $isS3) $restore.existingClaim -}}
{{- if or $isS3 .isForCommand -}}
{{- $env = include "kvorum.s3Env" (dict "s3" $restore.s3) | fromYamlArray -}}
{{- range $env }}{{ with .valueFrom }}{{ $_ := set .secretKeyRef "optional" true }}{{ end }}{{ end -}}
{{- end -}}
{{- if $mountsClaim -}}
{{- $volumes = append $volumes (dict "name" "backups" "persistentVolumeClaim" (dict "claimName" $restore.existingClaim)) -}}
{{- $mounts = append $mounts (dict "name" "backups" "mountPath" "/backups" "readOnly" true) -}}
{{- end -}}
{{- if or $mountsClaim .isForCommand -}}
{{- /* A ReadWriteOnce volume can be mounted only on the machine where the continuous backup or the other Job has it. */ -}}
{{- $users := dict "key" "app.kubernetes.io/component" "operator" "In" "values" (list "backup" "restore") -}}
{{- $selector := dict "matchLabels" (include "kvorum.releaseLabels" $root | fromYaml) "matchExpressions" (list $users) -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector -}}
{{- $preferred := list (dict "weight" 100 "podAffinityTerm" $term) -}}
{{- $_ := set $fields "affinity" (dict "podAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" $preferred)) -}}
{{- end -}}
{{- $spec := include "kvorum.restorePod" (dict
  "root" $root
  "args" $args
  "timeoutSeconds" $restore.timeoutSeconds
  "resources" ($restore.resources | default $backup.resources)) | fromYaml -}}
{{- range $field, $value := $fields }}{{ if $value }}{{ $_ := set $spec $field $value }}{{ end }}{{ end -}}
{{- $container := first $spec.containers -}}
{{- $uid := dict "fieldRef" (dict "fieldPath" "metadata.labels['batch.kubernetes.io/controller-uid']") -}}
{{- $env = append $env (dict "name" "KVORUM_RESTORE_JOB" "valueFrom" $uid) -}}
{{- $env = concat $container.env $env ($backup.extraEnv | default list) -}}
{{- $_ := set $container "env" (include "kvorum.uniqueVariables" $env | fromYamlArray) -}}
{{- /* The nodes and the backups may have an extra volume at the same path. */ -}}
{{- $byPath := dict -}}
{{- range concat $container.volumeMounts $mounts }}{{ $_ := set $byPath .mountPath . }}{{ end -}}
{{- $mounts = list -}}
{{- $byName := dict -}}
{{- range concat $spec.volumes $volumes }}{{ $_ := set $byName .name . }}{{ end -}}
{{- $volumes = list -}}
{{- range $byPath }}{{ $mounts = append $mounts . }}{{ $volumes = append $volumes (get $byName .name) }}{{ end -}}
{{- $_ := set $container "volumeMounts" $mounts -}}
{{- $_ := set $spec "volumes" (uniq $volumes) -}}
{{- $metadata := dict "labels" (include "kvorum.jobPodLabels" (list $root "restore") | fromYaml) -}}
{{- $annotations := include "kvorum.podAnnotations" (list $backup.podAnnotations $root.Values.jobPodAnnotations) -}}
{{- $_ := set $metadata "annotations" (fromYaml $annotations) -}}
{{- toYaml (dict "metadata" $metadata "spec" $spec) -}}
{{- end -}}

{{/*
The Job that `kvorum rollout restore-job` completes (service/kvorum/restore/in_place/manifest.py), as JSON. It
lacks the labels and annotations by which Helm, Argo CD and Flux would take it for theirs, and prune it.
*/}}
{{- define "kvorum.restoreJob" -}}
{{- $source := include "kvorum.sourceValues" (list . dict) | fromYaml -}}
{{- $template := include "kvorum.restoreTemplate" (dict "root" . "source" $source "args" list "isForCommand" true) | fromYaml -}}
{{- /* A Job that is deleted after the first switch uses this time to finish. */ -}}
{{- $_ := set $template.spec "terminationGracePeriodSeconds" 300 -}}
{{- $labels := dict "app.kubernetes.io/name" (include "kvorum.name" .) "app.kubernetes.io/component" "restore" -}}
{{- $metadata := dict
  "name" (printf "%s-restore" (include "kvorum.fullname" .))
  "namespace" .Release.Namespace
  "labels" (merge $labels (omit (.Values.commonLabels | default dict) "argocd.argoproj.io/instance"))
  "annotations" (dict "kvorum/backup-claim" ($source.existingClaim | default "")) -}}
{{- $spec := merge (include "kvorum.restoreFailurePolicy" . | fromYaml) (dict
  "backoffLimit" 6
  "ttlSecondsAfterFinished" 604800
  "template" $template) -}}
{{- toJson (dict "apiVersion" "batch/v1" "kind" "Job" "metadata" $metadata "spec" $spec) -}}
{{- end -}}

{{/*
The port on which the nodes take part in a restore. A container need not declare its ports, so the
default avoids every number in the other containers, such as those in arguments and probes.
*/}}
{{- define "kvorum.restorePort" -}}
{{- if .Values.restorePort -}}
{{- int .Values.restorePort -}}
{{- else -}}
{{- $numbers := regexFindAll "\\b[0-9]+\\b" (list .Values.extraContainers .Values.initContainers | toYaml) -1 -}}
{{- range prepend (untilStep 18002 (add 18003 (len $numbers) | int) 1) 8002 -}}
{{- if not (has (toString .) $numbers) }}{{ . }}{{ break }}{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* "true" if a Job fills an empty release from a backup. */}}
{{- define "kvorum.hasBootstrap" -}}
{{- if (.Values.bootstrap | default dict).from }}true{{ end -}}
{{- end -}}

{{/*
The spec of a pod that waits until the bootstrap values have been carried out, and its
timeoutSeconds, as a YAML dict. It is empty without such values.
*/}}
{{- define "kvorum.restoreWaiter" -}}
{{- if include "kvorum.hasBootstrap" . -}}
{{- $seconds := (include "kvorum.sourceValues" (list . .Values.bootstrap) | fromYaml).timeoutSeconds -}}
{{- $pod := dict "root" . "args" (list "--bootstrap" "--wait") "timeoutSeconds" $seconds "resources" .Values.rollout.resources -}}
{{- toYaml (dict "spec" (include "kvorum.restorePod" $pod | fromYaml) "timeoutSeconds" $seconds) -}}
{{- end -}}
{{- end -}}

{{/* Job fields: continue after a pod is killed, but never repeat a restore that has failed. */}}
{{- define "kvorum.restoreFailurePolicy" -}}
podFailurePolicy:
  rules:
    - action: FailJob
      onExitCodes:
        operator: In
        values: [1, 2]
      onPodConditions: []
{{- end -}}

{{/* The problems of the bootstrap values, as a YAML list. */}}
{{- define "kvorum.bootstrapProblems" -}}
{{- $source := include "kvorum.sourceValues" (list . .Values.bootstrap) | fromYaml -}}
{{- $problems := list -}}
{{- $hasRevision := not (kindIs "invalid" $source.untilRevision) -}}
{{- if and (not $source.from) (or $source.until $hasRevision $source.chain) -}}
{{- $problems = append $problems (cat
  "bootstrap.until, untilRevision and chain select a point of a continuous backup."
  "Set bootstrap.from, or remove them") -}}
{{- else if and $source.until $hasRevision -}}
{{- $problems = append $problems "bootstrap.until conflicts with bootstrap.untilRevision. Choose one" -}}
{{- end -}}
{{- if and $source.until (toDate "2006-01-02T15:04:05Z07:00" $source.until).IsZero -}}
{{- $problems = append $problems (printf "bootstrap.until is %q, but it must be a time with a zone, such as 2026-11-23T14:30:00Z" $source.until) -}}
{{- end -}}
{{- if and (regexMatch "^/backups(/|$)" ($source.from | default "")) (not $source.existingClaim) -}}
{{- $problems = append $problems (cat
  "bootstrap.from is on the backup volume, but there is none."
  "Set bootstrap.existingClaim to the PVC with the backups") -}}
{{- end -}}
{{- toYaml $problems -}}
{{- end -}}
