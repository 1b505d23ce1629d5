{{/*
Checks that a node starts with its settings. They apply to the text that the node gets, whether it
comes from config, extraEnv or another value. The rule of each setting is in files/settings.json,
which is generated from the node's own model.
*/}}

{{/* The rules, as JSON. */}}
{{- define "kvorum.settingRules" -}}
{{- .Files.Get "files/settings.json" -}}
{{- end -}}

{{/* The text of a setting for a node. YAML reads an unquoted off as false. Takes (list $ name value). */}}
{{- define "kvorum.settingText" -}}
{{- $value := index . 2 -}}
{{- if and (kindIs "bool" $value) (not $value) -}}
{{- include "kvorum.settingRules" (first .) | fromJson | dig "settings" (index . 1) "falseMeans" "false" -}}
{{- else -}}
{{- include "kvorum.scalar" $value -}}
{{- end -}}
{{- end -}}

{{/*
The settings that a node gets, as a JSON object. Those that count as unset are omitted, and those
that are known only in the pod are null.
*/}}
{{- define "kvorum.givenSettings" -}}
{{- $rules := (include "kvorum.settingRules" . | fromJson).settings -}}
{{- $texts := include "kvorum.configData" . | fromYaml -}}
{{- range include "kvorum.nodeVariables" . | fromYamlArray -}}
{{- /* Kubernetes expands $(NAME) in these. The chart's own variables are names. */ -}}
{{- $text := regexReplaceAll "\\$\\((POD_NAME|POD_NAMESPACE|NODE_NAME)\\)" (.value | default "") "name" -}}
{{- $_ := set $texts .name (or (not (empty .valueFrom)) (contains "$(" $text) | ternary nil $text) -}}
{{- end -}}
{{- $given := dict -}}
{{- range $name, $text := $texts -}}
{{- if hasKey $rules $name -}}
{{- if or (kindIs "invalid" $text) (trim $text) (get $rules $name).isKeptIfEmpty -}}
{{- $_ := set $given $name $text -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $given -}}
{{- end -}}

{{/*
The number that a node reads from a text, in the unit of the setting, or nothing if it reads none.
Floats are used, because an integer would overflow. Takes (list rules kind text).
*/}}
{{- define "kvorum.settingNumber" -}}
{{- $rules := index . 0 -}}
{{- $kind := index . 1 -}}
{{- $text := index . 2 | trim -}}
{{- $decimal := "([0-9]+\\.?[0-9]*|\\.[0-9]+)" -}}
{{- if regexMatch "^[+-]?[0-9]+(_[0-9]+)*(\\.0+)?$" $text -}}
{{- replace "_" "" $text | float64 -}}
{{- else if eq $kind "bytes" -}}
{{- if regexMatch (printf "(?i)^%s\\s*([kmgt]i?b?|b)$" $decimal) $text -}}
{{- $unit := regexFind "[kmgt]i?" (lower $text) -}}
{{- mulf (regexFind $decimal $text) (get $rules.unitsBytes $unit) | floor -}}
{{- end -}}
{{- else if ne $kind "count" -}}
{{- if regexMatch (printf "^(%s\\s*(%s)\\s*)+$" $decimal (keys $rules.unitsMs | join "|")) $text -}}
{{- $sum := 0.0 -}}
{{- range $part := regexFindAll "[0-9.]+\\s*[a-z]+" $text -1 -}}
{{- $sum = addf $sum (mulf (regexFind $decimal $part) (get $rules.unitsMs (regexFind "[a-z]+" $part))) -}}
{{- end -}}
{{- divf $sum (get $rules.unitsMs $kind) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* What a text must be instead, or nothing if a node takes it. Takes (list rules name text). */}}
{{- define "kvorum.settingFault" -}}
{{- $rules := index . 0 -}}
{{- $rule := get $rules.settings (index . 1) -}}
{{- $text := index . 2 -}}
{{- if $rule.kind -}}
{{- $read := include "kvorum.settingNumber" (list $rules $rule.kind $text) -}}
{{- $number := float64 $read -}}
{{- $unit := get (dict "bytes" " bytes" "ms" " milliseconds" "s" " seconds") $rule.kind -}}
{{- if not $read -}}
{{- $duration := ", or a duration such as 30s or 1h" -}}
a whole number{{ get (dict "bytes" ", or a size such as 64MiB or 2GB" "ms" $duration "s" $duration) $rule.kind }}
{{- else if ne $number (floor $number) -}}
a whole number of{{ $unit }}
{{- else if or (lt $number $rule.minimum) (gt $number $rule.maximum) -}}
from {{ int64 $rule.minimum }} to {{ int64 $rule.maximum }}{{ $unit }}
{{- end -}}
{{- else -}}
{{- $isValid := true -}}
{{- range $item := empty $rule.isList | ternary (list $text) (splitList "," $text) -}}
{{- if or $rule.isList $rule.isOptional }}{{ $item = trim $item }}{{ end -}}
{{- if and $rule.pattern (not (regexMatch $rule.pattern $item)) }}{{ $isValid = false }}{{ end -}}
{{- if and $rule.excluded (regexMatch $rule.excluded $item) }}{{ $isValid = false }}{{ end -}}
{{- end -}}
{{- if not $isValid }}{{ $rule.expected }}{{ end -}}
{{- end -}}
{{- end -}}

{{/*
The value of a whole-number setting, or its default. Nothing if it is invalid, or known only in the
pod. Takes (list rules givenSettings name).
*/}}
{{- define "kvorum.effectiveNumber" -}}
{{- $rules := index . 0 -}}
{{- $given := index . 1 -}}
{{- $name := index . 2 -}}
{{- $rule := get $rules.settings $name -}}
{{- if not (hasKey $given $name) -}}
{{- int64 $rule.default -}}
{{- else -}}
{{- with get $given $name -}}
{{- if not (include "kvorum.settingFault" (list $rules $name .)) -}}
{{- include "kvorum.settingNumber" (list $rules $rule.kind .) | float64 | int64 -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* A setting's name with the value that sets it, for messages. Takes (list $ name). */}}
{{- define "kvorum.settingPlace" -}}
{{- $name := last . -}}
{{- $place := hasKey ((first .).Values.config | default dict) $name | ternary (print "config." $name) $name -}}
{{- range (first .).Values.extraEnv -}}
{{- if eq .name $name }}{{ $place = print $name " in extraEnv" }}{{ end -}}
{{- end -}}
{{- $place -}}
{{- end -}}

{{/* The problems of the settings, as a YAML list. */}}
{{- define "kvorum.settingProblems" -}}
{{- $problems := list -}}
{{- $rules := include "kvorum.settingRules" . | fromJson -}}
{{- $given := include "kvorum.givenSettings" . | fromJson -}}
{{- $config := .Values.config | default dict -}}
{{- range .Values.extraEnv -}}
{{- if and (kindIs "bool" .value) (not (dig "settings" .name "falseMeans" "" $rules)) -}}
{{- $problems = append $problems (printf "%s in extraEnv is text, but YAML reads its value as %t. Put it in quotes" .name .value) -}}
{{- end -}}
{{- end -}}
{{- range $name, $text := $given -}}
{{- /* A node only warns about an invalid OTEL_ variable, which may be meant for another program unless it is in config. */ -}}
{{- if and (kindIs "string" $text) (or (hasKey $config $name) (not (get $rules.settings $name).isOptional)) -}}
{{- with include "kvorum.settingFault" (list $rules $name $text) -}}
{{- $shown := hasKey $config $name | ternary (include "kvorum.scalar" (get $config $name)) $text -}}
{{- $problems = append $problems (printf "%s is %q, but it must be %s" (include "kvorum.settingPlace" (list $ $name)) $shown .) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $settings := dict "root" . "rules" $rules "given" $given -}}
{{- /* Helm cannot see into existingSecret and extraEnvFrom, which may have the setting that resolves a conflict. */ -}}
{{- $conflicts := list -}}
{{- if not (or .Values.existingSecret .Values.extraEnvFrom) -}}
{{- $conflicts = list "kvorum.timeoutConflicts" "kvorum.sizeConflicts" "kvorum.portConflicts" "kvorum.tlsConflicts" "kvorum.oidcConflicts" -}}
{{- else -}}
{{- /* Even so, timeouts in config must fit together. */ -}}
{{- $conflicts = list "kvorum.timeoutConflicts" -}}
{{- range .Values.extraEnv -}}
{{- if hasKey $given .name }}{{ $_ := set $given .name nil }}{{ end -}}
{{- end -}}
{{- end -}}
{{- range $conflicts -}}
{{- $problems = concat $problems (include . $settings | fromYamlArray) -}}
{{- end -}}
{{- toYaml $problems -}}
{{- end -}}
