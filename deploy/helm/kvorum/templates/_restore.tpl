{{/* Restores. service/kvorum/restore/plan.py explains how the Job and the nodes work together. */}}

{{/* The restore values with their defaults, which `helm upgrade --reuse-values` leaves out. */}}
{{- define "kvorum.restoreValues" -}}
{{- $values := merge (deepCopy (.Values.restore | default dict)) (dict "id" "1" "users" "backup" "timeoutSeconds" 3600) -}}
{{- $_ := set $values "id" (include "kvorum.scalar" $values.id) -}}
{{- $_ := set $values "s3" (merge ($values.s3 | default dict) .Values.backup.s3) -}}
{{- if and .Values.backup.persistence.enabled (not $values.existingClaim) -}}
{{- $_ := set $values "existingClaim" (.Values.backup.persistence.existingClaim | default (printf "%s-backup" (include "kvorum.fullname" .))) -}}
{{- end -}}
{{- toYaml $values -}}
{{- end -}}

{{/* The arguments that select what is restored, as a YAML list. */}}
{{- define "kvorum.restoreSource" -}}
{{- $restore := include "kvorum.restoreValues" . | fromYaml -}}
{{- $args := list -}}
{{- $options := dict
  "--from" $restore.from
  "--from-node" $restore.fromPod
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
The request that the nodes read, or empty. Restored clusters are recognized by it, so the same values
must give the same text in every version of the chart.
*/}}
{{- define "kvorum.restoreRequest" -}}
{{- $restore := include "kvorum.restoreValues" . | fromYaml -}}
{{- if or $restore.from $restore.fromPod -}}
{{- $hash := include "kvorum.restoreSource" . | fromYamlArray | join " " | sha256sum | trunc 16 -}}
{{ $restore.id }}{{ with $restore.replaces }}@{{ . }}{{ end }}/{{ $hash }}
{{- end -}}
{{- end -}}

{{/*
The name of this install or upgrade, for the request. It is "kept" if the release has that request
already, because only the operation that introduces a request may start it. Revision numbers repeat
after an uninstall, but the version of the hook's ConfigMap does not. Without cluster access, the
name is always the same.
*/}}
{{- define "kvorum.restoreOperation" -}}
{{- $applied := lookup "v1" "ConfigMap" .Release.Namespace (include "kvorum.desiredName" .) -}}
{{- $last := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-restore-upgraded" (include "kvorum.fullname" .)) -}}
{{- if eq (dig "data" "restore" "" $applied) (include "kvorum.restoreRequest" .) -}}
kept
{{- else -}}
{{ .Release.Revision }}-{{ dig "metadata" "resourceVersion" "0" $last }}
{{- end -}}
{{- end -}}

{{/* A variable from an optional ConfigMap of this release. Takes (list $ variable suffix key). */}}
{{- define "kvorum.releaseVariable" -}}
name: {{ index . 1 }}
valueFrom:
  configMapKeyRef:
    name: {{ include "kvorum.fullname" (index . 0) }}-{{ index . 2 }}
    key: {{ index . 3 }}
    optional: true
{{- end -}}

{{/*
The spec of a pod that runs `kvorum rollout restore` with the settings and credentials of a node, and
a scratch directory in place of its volume. Takes (list $ args resources).
*/}}
{{- define "kvorum.restorePod" -}}
{{- $root := index . 0 -}}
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
{{- $timeout := printf "%ds" (int (include "kvorum.restoreValues" $root | fromYaml).timeoutSeconds) -}}
{{- $args := list "rollout" "restore" "--request" (include "kvorum.restoreRequest" $root) "--timeout" $timeout -}}
{{- $args = concat $args (list "--replicas" ($root.Values.replicaCount | int | toString) "--members" (include "kvorum.memberPattern" $root)) -}}
{{- if $root.Values.readReplicas }}{{ $args = concat $args (include "kvorum.readArguments" $root | fromYamlArray) }}{{ end -}}
{{- $operation := include "kvorum.releaseVariable" (list $root "KVORUM_RESTORE_OPERATION" "desired" "restore-operation") | fromYaml -}}
{{- $env := include "kvorum.uniqueVariables" (include "kvorum.nodeVariables" $root | fromYamlArray) | fromYamlArray -}}
{{- $container := merge (include "kvorum.containerBasics" $root | fromYaml) (dict
  "name" "restore"
  "args" (concat $args (index . 1))
  "env" (append $env $operation)
  "envFrom" (include "kvorum.nodeEnvFrom" $root | fromYamlArray)
  "volumeMounts" $mounts
  "resources" (index . 2 | default dict)) -}}
{{- $spec := print (include "kvorum.podBasics" $root) (include "kvorum.placement" $root) | fromYaml -}}
{{- merge $spec (dict
  "restartPolicy" "Never"
  "serviceAccountName" (include "kvorum.serviceAccountName" $root)
  "containers" (list $container)
  "volumes" (uniq $used)) | toYaml -}}
{{- end -}}

{{/* The pod template of a Job that can read the backup. Takes (list $ args). */}}
{{- define "kvorum.restoreTemplate" -}}
{{- $root := index . 0 -}}
{{- $restore := include "kvorum.restoreValues" $root | fromYaml -}}
{{- $backup := $root.Values.backup -}}
{{- $args := concat (include "kvorum.restoreSource" $root | fromYamlArray) (index . 1) -}}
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
{{- if hasPrefix "s3://" ($restore.from | default "") -}}
{{- $env = include "kvorum.s3Env" (dict "s3" $restore.s3) | fromYamlArray -}}
{{- range $env }}{{ with .valueFrom }}{{ $_ := set .secretKeyRef "optional" true }}{{ end }}{{ end -}}
{{- else if and $restore.from $restore.existingClaim -}}
{{- $volumes = append $volumes (dict "name" "backups" "persistentVolumeClaim" (dict "claimName" $restore.existingClaim)) -}}
{{- $mounts = append $mounts (dict "name" "backups" "mountPath" "/backups" "readOnly" true) -}}
{{- /* A ReadWriteOnce volume can be mounted only on the machine where the continuous backup or the other Job has it. */ -}}
{{- $users := dict "key" "app.kubernetes.io/component" "operator" "In" "values" (list "backup" "restore") -}}
{{- $selector := dict "matchLabels" (include "kvorum.releaseLabels" $root | fromYaml) "matchExpressions" (list $users) -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector -}}
{{- $preferred := list (dict "weight" 100 "podAffinityTerm" $term) -}}
{{- $_ := set $fields "affinity" (dict "podAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" $preferred)) -}}
{{- end -}}
{{- $spec := include "kvorum.restorePod" (list $root $args ($restore.resources | default $backup.resources)) | fromYaml -}}
{{- range $field, $value := $fields }}{{ if $value }}{{ $_ := set $spec $field $value }}{{ end }}{{ end -}}
{{- $container := first $spec.containers -}}
{{- $uid := dict "fieldRef" (dict "fieldPath" "metadata.labels['batch.kubernetes.io/controller-uid']") -}}
{{- $env = append $env (dict "name" "KVORUM_RESTORE_JOB" "valueFrom" $uid) -}}
{{- $env = append $env (include "kvorum.releaseVariable" (list $root "KVORUM_RESTORE_UPGRADED" "restore-upgraded" "operation") | fromYaml) -}}
{{- $env = append $env (include "kvorum.releaseVariable" (list $root "KVORUM_RESTORE_ROLLED_BACK" "restore-rolled-back" "operation") | fromYaml) -}}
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
{{- with merge (dict) ($backup.podAnnotations | default dict) ($root.Values.jobPodAnnotations | default dict) -}}
{{- $_ := set $metadata "annotations" . -}}
{{- end -}}
{{- toYaml (dict "metadata" $metadata "spec" $spec) -}}
{{- end -}}

{{/* The name of the ordinary restore Job, which is immutable and runs once for each operation. */}}
{{- define "kvorum.restoreName" -}}
{{- $template := include "kvorum.restoreTemplate" (list . (list "--standby")) -}}
{{ include "kvorum.fullname" . }}-restore-{{ print $template (include "kvorum.restoreOperation" .) | sha256sum | trunc 8 }}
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

{{/* "true" if restore.replaces has the form that `kvorum status` prints. */}}
{{- define "kvorum.hasReplaceToken" -}}
{{- if regexMatch "-[0-9]{8}T[0-9]{4}Z$" ((.Values.restore | default dict).replaces | default "") }}true{{ end -}}
{{- end -}}

{{/* The problems of the restore values, as a YAML list. */}}
{{- define "kvorum.restoreProblems" -}}
{{- $restore := include "kvorum.restoreValues" . | fromYaml -}}
{{- $problems := list -}}
{{- $hasRevision := not (kindIs "invalid" $restore.untilRevision) -}}
{{- if and $restore.from $restore.fromPod -}}
{{- $problems = append $problems "restore has two sources, restore.from and restore.fromPod. Choose one" -}}
{{- else if and (not $restore.from) (or $restore.until $hasRevision $restore.chain (eq $restore.users "latest")) -}}
{{- $problems = append $problems (cat
  "restore.until, untilRevision, chain and users=latest select a point of a continuous backup."
  "Set restore.from, or remove them") -}}
{{- else if and $restore.until $hasRevision -}}
{{- $problems = append $problems "restore.until conflicts with restore.untilRevision. Choose one" -}}
{{- end -}}
{{- if and $restore.until (toDate "2006-01-02T15:04:05Z07:00" $restore.until).IsZero -}}
{{- $problems = append $problems (printf "restore.until is %q, but it must be a time with a zone, such as 2026-11-23T14:30:00Z" $restore.until) -}}
{{- end -}}
{{- if and (regexMatch "^/backups(/|$)" ($restore.from | default "")) (not $restore.existingClaim) -}}
{{- $problems = append $problems "restore.from is on the backup volume, but there is none. Set restore.existingClaim to the PVC with the backups" -}}
{{- end -}}
{{- with $restore.fromPod -}}
{{- $pods := list -}}
{{- range until (int $.Values.replicaCount) }}{{ $pods = append $pods (printf "%s-%d" (include "kvorum.fullname" $) .) }}{{ end -}}
{{- range until (int $.Values.readReplicas) }}{{ $pods = append $pods (printf "%s-%d" (include "kvorum.readName" $) .) }}{{ end -}}
{{- if not (has . $pods) -}}
{{- $problems = append $problems (printf "restore.fromPod is %s, but the pods are %s" . (join ", " $pods)) -}}
{{- end -}}
{{- end -}}
{{- toYaml $problems -}}
{{- end -}}
