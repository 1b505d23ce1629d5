{{- /* Helm creates and updates extraManifests only after the first hooks, which therefore get a copy. */}}
{{- $hook := dict
  "helm.sh/hook" "pre-install,pre-upgrade,pre-rollback"
  "helm.sh/hook-weight" "-20"
  "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- range include "kvorum.latePullSecrets" . | fromYaml }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ .copy | quote }}
  {{- include "kvorum.metadata" (list $ "secrets" $hook) | nindent 2 }}
{{ toYaml .content }}
{{- end }}

{{/* The objects of one kind that extraManifests puts into the release's namespace, by name. Takes (list $ kind). */}}
{{- define "kvorum.extraObjects" -}}
{{- $root := first . -}}
{{- $objects := dict -}}
{{- range $manifest := $root.Values.extraManifests -}}
{{- $text := tpl (kindIs "string" $manifest | ternary $manifest (toYaml $manifest)) $root -}}
{{- range $document := regexSplit "(?m)^---" $text -1 -}}
{{- $parsed := fromYaml $document | default dict -}}
{{- range $object := eq (toString $parsed.kind) "List" | ternary $parsed.items (list $parsed) -}}
{{- $namespace := dig "metadata" "namespace" "" $object | default $root.Release.Namespace -}}
{{- if and (eq (toString $object.kind) (last $)) (eq (toString $namespace) $root.Release.Namespace) -}}
{{- $_ := set $objects (dig "metadata" "name" "" $object | toString) $object -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml $objects -}}
{{- end -}}

{{/* The pull secrets of the nodes' ServiceAccount, as a YAML list. Without cluster access, only extraManifests shows them. */}}
{{- define "kvorum.accountPullSecrets" -}}
{{- $name := include "kvorum.serviceAccountName" . -}}
{{- $own := get (include "kvorum.extraObjects" (list . "ServiceAccount") | fromYaml) $name -}}
{{- $account := $own | default (lookup "v1" "ServiceAccount" .Release.Namespace $name) -}}
{{- toYaml ($account.imagePullSecrets | default list) -}}
{{- end -}}

{{/* The pull secrets with which the nodes' pods pull, as a YAML list. */}}
{{- define "kvorum.pullSecrets" -}}
{{- .Values.imagePullSecrets | default (include "kvorum.accountPullSecrets" . | fromYamlArray) | uniq | toYaml -}}
{{- end -}}

{{/* The pull secrets in extraManifests, by name. Each has its content, and the name of its copy. */}}
{{- define "kvorum.latePullSecrets" -}}
{{- $late := dict -}}
{{- with include "kvorum.extraObjects" (list . "Secret") | fromYaml -}}
{{- $secrets := . -}}
{{- range include "kvorum.pullSecrets" $ | fromYamlArray -}}
{{- if hasKey $secrets .name -}}
{{- $copy := printf "%s-hooks-%s" (include "kvorum.fullname" $) .name -}}
{{- $_ := set $late .name (dict "copy" $copy "content" (pick (get $secrets .name) "type" "data" "stringData")) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml $late -}}
{{- end -}}

{{/*
The pod spec of a hook that precedes the release, with those copies. It keeps the originals, because
the copy of a rollback can have an expired password. The kubelet tries each. Takes (list $ YAML).
*/}}
{{- define "kvorum.withEarlyPullSecrets" -}}
{{- $copies := list -}}
{{- range include "kvorum.latePullSecrets" (first .) | fromYaml -}}
{{- $copies = append $copies (dict "name" .copy) -}}
{{- end -}}
{{- if $copies -}}
{{- $all := concat $copies (include "kvorum.pullSecrets" (first .) | fromYamlArray) -}}
{{- set (fromYaml (last .)) "imagePullSecrets" $all | toYaml -}}
{{- else -}}
{{- last . -}}
{{- end -}}
{{- end -}}

{{/*
The Secrets that controllers create from objects in extraManifests, as a map from each name to that
object's kind and name. It omits an object that is a hook and precedes the chart's.
*/}}
{{- define "kvorum.controlledSecrets" -}}
{{- $found := dict -}}
{{- range $kind := list "ExternalSecret" "SealedSecret" -}}
{{- range $name, $object := include "kvorum.extraObjects" (list $ $kind) | fromYaml -}}
{{- $notes := $object.metadata.annotations | default dict -}}
{{- $isEarly := and (contains "pre-" (get $notes "helm.sh/hook")) (lt (get $notes "helm.sh/hook-weight" | int) -10) -}}
{{- $spec := $object.spec | default dict -}}
{{- $target := ($spec.target).name | default (($spec.template).metadata).name | default $name -}}
{{- if not $isEarly }}{{ $_ := set $found $target (print $kind " " $name) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- toYaml $found -}}
{{- end -}}

{{/*
Reject a pull secret that can appear only after a hook that needs it. A running release may have
another that works. Without cluster access, even a list is empty, and a missing Secret proves nothing.
*/}}
{{- define "kvorum.pullSecretProblems" -}}
{{- $problems := list -}}
{{- $controlled := include "kvorum.controlledSecrets" . | fromYaml -}}
{{- if and $controlled (lookup "apps/v1" "StatefulSet" .Release.Namespace "") -}}
{{- $isRunning := include "kvorum.live" . | fromYaml -}}
{{- $hasHook := or (include "kvorum.secretsArguments" . | fromYamlArray) (and $isRunning .Values.rollout.before.enabled) -}}
{{- $hasAnother := include "kvorum.latePullSecrets" . | fromYaml -}}
{{- $missing := list -}}
{{- range include "kvorum.pullSecrets" . | fromYamlArray -}}
{{- if lookup "v1" "Secret" $.Release.Namespace .name -}}
{{- $hasAnother = true -}}
{{- else if hasKey $controlled .name -}}
{{- $missing = append $missing .name -}}
{{- end -}}
{{- end -}}
{{- if and $hasHook (not (and $isRunning $hasAnother)) -}}
{{- range $missing -}}
{{- $problems = append $problems (printf (cat
  "the first hook needs the pull secret %s, but the %s in extraManifests can create it only after that hook."
  "Move it out of extraManifests, apply it, and wait for the Secret."
  "Or give it the annotations helm.sh/hook: pre-install,pre-upgrade and helm.sh/hook-weight: \"-20\"")
  . (get $controlled .)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml $problems -}}
{{- end -}}
