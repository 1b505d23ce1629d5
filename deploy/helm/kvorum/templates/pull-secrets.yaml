{{- /* Helm creates extraManifests only after the first hooks, which therefore pull with a copy. */}}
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
{{- $object := fromYaml $document | default dict -}}
{{- $namespace := dig "metadata" "namespace" "" $object | default $root.Release.Namespace -}}
{{- if and (eq (toString $object.kind) (last $)) (eq (toString $namespace) $root.Release.Namespace) -}}
{{- $_ := set $objects (dig "metadata" "name" "" $object | toString) $object -}}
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

{{/* The pull secrets in extraManifests that do not exist yet, by name. Each has its content, and the name of its copy. */}}
{{- define "kvorum.latePullSecrets" -}}
{{- $late := dict -}}
{{- with include "kvorum.extraObjects" (list . "Secret") | fromYaml -}}
{{- $secrets := . -}}
{{- range $.Values.imagePullSecrets | default (include "kvorum.accountPullSecrets" $ | fromYamlArray) -}}
{{- if and (hasKey $secrets .name) (not (lookup "v1" "Secret" $.Release.Namespace .name)) -}}
{{- $copy := printf "%s-hooks-%s" (include "kvorum.fullname" $) .name -}}
{{- $_ := set $late .name (dict "copy" $copy "content" (pick (get $secrets .name) "type" "data" "stringData")) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml $late -}}
{{- end -}}

{{/* The pod spec of a hook that precedes the release, with those copies in place of the Secrets. Takes (list $ YAML). */}}
{{- define "kvorum.withEarlyPullSecrets" -}}
{{- $spec := fromYaml (last .) -}}
{{- $late := include "kvorum.latePullSecrets" (first .) | fromYaml -}}
{{- if and $late $spec.imagePullSecrets -}}
{{- range $spec.imagePullSecrets }}{{ $_ := set . "name" (dig .name "copy" .name $late) }}{{ end -}}
{{- toYaml $spec -}}
{{- else -}}
{{- last . -}}
{{- end -}}
{{- end -}}
