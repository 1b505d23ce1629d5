{{/* The deprecated restore values, which configure a request on the nodes. */}}

{{- define "kvorum.restoreValues" -}}
{{- $values := include "kvorum.sourceValues" (list . .Values.restore) | fromYaml -}}
{{- toYaml (set $values "id" (include "kvorum.scalar" ($values.id | default "1"))) -}}
{{- end -}}

{{/*
The request that the nodes read, or empty. Restored clusters are recognized by it, so the same values
must give the same text in every version of the chart.
*/}}
{{- define "kvorum.restoreRequest" -}}
{{- $restore := include "kvorum.restoreValues" . | fromYaml -}}
{{- if or $restore.from $restore.fromPod -}}
{{- $hash := include "kvorum.restoreSource" $restore | fromYamlArray | join " " | sha256sum | trunc 16 -}}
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

{{/* The pod template of a Job that can carry out the request. Takes (list $ args). */}}
{{- define "kvorum.requestTemplate" -}}
{{- $root := index . 0 -}}
{{- $restore := include "kvorum.restoreValues" $root | fromYaml -}}
{{- $args := concat (list "--request" (include "kvorum.restoreRequest" $root)) (index . 1) -}}
{{- $env := list
  (include "kvorum.operationVariable" $root | fromYaml)
  (include "kvorum.releaseVariable" (list $root "KVORUM_RESTORE_UPGRADED" "restore-upgraded" "operation") | fromYaml)
  (include "kvorum.releaseVariable" (list $root "KVORUM_RESTORE_ROLLED_BACK" "restore-rolled-back" "operation") | fromYaml) -}}
{{- $args = concat $args (include "kvorum.restoreSource" $restore | fromYamlArray) -}}
{{- include "kvorum.restoreTemplate" (dict "root" $root "source" $restore "args" $args "env" $env) -}}
{{- end -}}

{{/* The spec of a pod that only waits for the request. Takes (list $ args). */}}
{{- define "kvorum.requestWaiter" -}}
{{- $root := index . 0 -}}
{{- include "kvorum.restorePod" (dict
  "root" $root
  "args" (concat (list "--request" (include "kvorum.restoreRequest" $root) "--wait") (index . 1))
  "env" (list (include "kvorum.operationVariable" $root | fromYaml))
  "timeoutSeconds" (include "kvorum.restoreValues" $root | fromYaml).timeoutSeconds
  "resources" $root.Values.rollout.resources) -}}
{{- end -}}

{{- define "kvorum.operationVariable" -}}
{{- include "kvorum.releaseVariable" (list . "KVORUM_RESTORE_OPERATION" "desired" "restore-operation") -}}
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

{{/* The name of the ordinary restore Job, which is immutable and runs once for each operation. */}}
{{- define "kvorum.restoreName" -}}
{{- $template := include "kvorum.requestTemplate" (list . (list "--standby")) -}}
{{ include "kvorum.fullname" . }}-restore-{{ print $template (include "kvorum.restoreOperation" .) | sha256sum | trunc 8 }}
{{- end -}}

{{/* "true" if restore.replaces has the form that `kvorum status` prints. */}}
{{- define "kvorum.hasReplaceToken" -}}
{{- if regexMatch "-[0-9]{8}T[0-9]{4}Z$" ((.Values.restore | default dict).replaces | default "") }}true{{ end -}}
{{- end -}}

{{/* The problems of the restore values, as a YAML list. */}}
{{- define "kvorum.restoreProblems" -}}
{{- $restore := include "kvorum.restoreValues" . | fromYaml -}}
{{- $problems := include "kvorum.sourceProblems" (list "restore" $restore) | fromYamlArray -}}
{{- if and $restore.from $restore.fromPod -}}
{{- $problems = append $problems "restore has two sources, restore.from and restore.fromPod. Choose one" -}}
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
