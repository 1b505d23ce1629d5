{{/* Checks that the store fits the pods' memory and volumes. */}}

{{/* A Kubernetes quantity as a number, such as 0.5 for 500m. */}}
{{- define "kvorum.amount" -}}
{{- $quantity := toString . -}}
{{- $unit := regexFind "([KMGTPE]i|[numkMGTPE])$" $quantity -}}
{{- $units := dict
  "n" 1e-9 "u" 1e-6 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18
  "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 "Ei" 1152921504606846976 -}}
{{- mulf (trimSuffix $unit $quantity | float64) (get $units $unit | default 1 | float64) -}}
{{- end -}}

{{/* A Kubernetes quantity in bytes. */}}
{{- define "kvorum.bytes" -}}
{{- include "kvorum.amount" . | float64 | floor | int64 -}}
{{- end -}}

{{/*
Requests that exceed their limits, as a list of problems. For Jobs, Kubernetes would reject them
only when the Job is created.
*/}}
{{- define "kvorum.resourceProblems" -}}
{{- $problems := list -}}
{{- $jobs := dict
  "rollout" (or .Values.rollout.before.enabled .Values.rollout.after.enabled)
  "selftest" .Values.selftest.enabled
  "backup" .Values.backup.enabled -}}
{{- $all := dict "resources" .Values.resources -}}
{{- range $job, $runs := $jobs -}}
{{- if $runs -}}{{- $_ := set $all (print $job ".resources") (get $.Values $job).resources -}}{{- end -}}
{{- end -}}
{{- range $path, $resources := $all -}}
{{- $limits := dig "limits" dict ($resources | default dict) | default dict -}}
{{- range $kind, $request := dig "requests" dict ($resources | default dict) -}}
{{- $limit := get $limits $kind -}}
{{- if and (hasKey $limits $kind) (gt (include "kvorum.amount" $request | float64) (include "kvorum.amount" $limit | float64)) -}}
{{- $problems = append $problems (printf
  "%s.requests.%s (%v) exceeds %s.limits.%s (%v). Lower the request or raise the limit"
  $path $kind $request $path $kind $limit) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml $problems -}}
{{- end -}}

{{/* The effective value of a setting in bytes, or its default if only the pod knows it. Takes (list $ name). */}}
{{- define "kvorum.settingBytes" -}}
{{- $rules := include "kvorum.settingRules" (first .) | fromJson -}}
{{- $bytes := include "kvorum.effectiveNumber" (list $rules (include "kvorum.givenSettings" (first .) | fromJson) (last .)) -}}
{{- $bytes | default (int64 (get $rules.settings (last .)).default) -}}
{{- end -}}

{{/* Warning lines about memory and disk sizes. See `resources` and `persistence.size`. */}}
{{- define "kvorum.sizingWarnings" -}}
{{- $quota := include "kvorum.settingBytes" (list . "QUOTA_BYTES") | int64 -}}
{{- /* A full store has used its reserve of 5 %. Nodes also hold the folders' histories, which backups lack. */ -}}
{{- $store := add $quota (div $quota 20) -}}
{{- $data := add $store (include "kvorum.settingBytes" (list . "HISTORY_BYTES_MAX")) -}}
{{- $limit := dig "limits" "memory" "" (.Values.resources | default dict) -}}
{{- $mib := 1048576 -}}
{{- if eq $quota 0 -}}
- QUOTA_BYTES=0: the store can grow until all nodes run out of memory and are killed.
{{ else -}}
{{- $memory := add (div (mul $data 5) 2) (mul 512 $mib) -}}
{{- if and $limit (lt (include "kvorum.bytes" $limit | int64) $memory) -}}
- The memory limit ({{ $limit }}) is less than a full store may need: {{ div (add $memory $mib -1) $mib }}Mi for QUOTA_BYTES={{ $quota }}.
  Raise resources.limits.memory, or lower config.QUOTA_BYTES.
{{ end -}}
{{- $backup := add $store (mul 512 $mib) -}}
{{- $backupLimit := dig "limits" "memory" "" (.Values.backup.resources | default dict) -}}
{{- if and .Values.backup.enabled $backupLimit (lt (include "kvorum.bytes" $backupLimit | int64) $backup) -}}
- Backups of a full store can run out of memory. They may need {{ div (add $backup $mib -1) $mib }}Mi for QUOTA_BYTES={{ $quota }},
  but the limit is {{ $backupLimit }}. Raise backup.resources.limits.memory.
{{ end -}}
{{- $disk := add (mul $data 6) (mul 256 $mib) -}}
{{- if and .Values.persistence.enabled (lt (include "kvorum.bytes" .Values.persistence.size | int64) $disk) -}}
- The volumes ({{ .Values.persistence.size }}) are smaller than a full store may need: {{ div (add $disk $mib -1) $mib }}Mi
  for QUOTA_BYTES={{ $quota }}.
{{ end -}}
{{- end -}}
{{- end -}}
