{{/*
The conflicts between settings with which a node does not start. Each template takes a dict of root,
rules and given (see _settings.tpl), and returns a YAML list. None reports a conflict that depends
on a value that is invalid, or known only in the pod.
*/}}

{{- define "kvorum.timeoutConflicts" -}}
{{- $problems := list -}}
{{- $low := include "kvorum.effectiveNumber" (list .rules .given "MIN_ELECTION_TIMEOUT_MS") -}}
{{- $high := include "kvorum.effectiveNumber" (list .rules .given "MAX_ELECTION_TIMEOUT_MS") -}}
{{- $heartbeat := include "kvorum.effectiveNumber" (list .rules .given "BROADCAST_TIME_MS") -}}
{{- $place := include "kvorum.settingPlace" (list .root "MIN_ELECTION_TIMEOUT_MS") -}}
{{- if not (hasKey .given "MIN_ELECTION_TIMEOUT_MS") }}{{ $place = "config.MIN_ELECTION_TIMEOUT_MS" }}{{ end -}}
{{- if and $low $high (ge (int $low) (int $high)) -}}
{{- $problems = append $problems (printf
  "%s (%s) must be less than MAX_ELECTION_TIMEOUT_MS (%s), because the timeout is chosen randomly between them"
  $place $low $high) -}}
{{- end -}}
{{- if and $low $heartbeat (lt (int64 $low) (mul 2 $heartbeat)) -}}
{{- $problems = append $problems (printf (cat
  "%s (%s) must be at least twice BROADCAST_TIME_MS (%s),"
  "or one late heartbeat starts an election. Typical values are %d to %d")
  $place $low $heartbeat (mul 5 $heartbeat) (mul 10 $heartbeat)) -}}
{{- end -}}
{{- toYaml $problems -}}
{{- end -}}

{{- define "kvorum.sizeConflicts" -}}
{{- $problems := list -}}
{{- $key := include "kvorum.effectiveNumber" (list .rules .given "KEY_BYTES_MAX") -}}
{{- $value := include "kvorum.effectiveNumber" (list .rules .given "VALUE_BYTES_MAX") -}}
{{- $pending := include "kvorum.effectiveNumber" (list .rules .given "PENDING_BYTES_MAX") -}}
{{- $reserved := dig "EXECUTED_COMMANDS_KEY" .rules.settings.EXECUTED_COMMANDS_KEY.default .given | default "" -}}
{{- if and $key (gt (len $reserved) (int $key)) -}}
{{- $problems = append $problems (printf
  "KEY_BYTES_MAX (%s) must be at least %d, the length of EXECUTED_COMMANDS_KEY" $key (len $reserved)) -}}
{{- end -}}
{{- if and $key $value $pending -}}
{{- $write := add $key (mul 2 $value) -}}
{{- if gt $write (int64 $pending) -}}
{{- $problems = append $problems (printf
  "PENDING_BYTES_MAX (%s) must be at least %d, because a compare-and-set holds a key and two values of VALUE_BYTES_MAX"
  $pending $write) -}}
{{- end -}}
{{- end -}}
{{- toYaml $problems -}}
{{- end -}}

{{/* The other listeners are on all addresses, so only the port matters. */}}
{{- define "kvorum.portConflicts" -}}
{{- $problems := list -}}
{{- with get .given "ETCD_ADDRESS" | default "" | trim | regexFind ":(8001|8081)$" -}}
{{- $problems = append $problems (printf
  "%s has the port %s, which the node already uses. Remove it, and set etcd.enabled=true"
  (include "kvorum.settingPlace" (list $.root "ETCD_ADDRESS")) (trimPrefix ":" .)) -}}
{{- end -}}
{{- toYaml $problems -}}
{{- end -}}

{{- define "kvorum.tlsConflicts" -}}
{{- $problems := list -}}
{{- $given := .given -}}
{{- range $prefix, $needed := dict "TLS" (list "CERT" "KEY") "PEER_TLS" (list "CERT" "KEY" "CA") -}}
{{- $reasons := list -}}
{{- range $name, $text := $given -}}
{{- $isFile := regexMatch (printf "^%s_.*_FILE$" $prefix) $name -}}
{{- $isOn := and (eq $name (print $prefix "_MODE")) (has (toString $text | lower) (list "optional" "required")) -}}
{{- if and $text (or $isFile $isOn) }}{{ $reasons = append $reasons $name }}{{ end -}}
{{- end -}}
{{- range $kind := $needed -}}
{{- $name := printf "%s_%s_FILE" $prefix $kind -}}
{{- if and $reasons (not (hasKey $given $name)) -}}
{{- $problems = append $problems (printf "%s requires %s. Set it too, or use the tls values instead"
  (include "kvorum.settingPlace" (list $.root (first $reasons))) $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if regexMatch .rules.truePattern (get $given "TLS_CLIENT_CERT_REQUIRED" | toString) -}}
{{- $isPlain := has (get $given "TLS_MODE" | toString | lower) (list "off" "optional") -}}
{{- if or $isPlain (not (hasKey $given "TLS_CLIENT_CA_FILE")) -}}
{{- $problems = append $problems (printf "%s requires TLS_CLIENT_CA_FILE and TLS_MODE=required"
  (include "kvorum.settingPlace" (list .root "TLS_CLIENT_CERT_REQUIRED"))) -}}
{{- end -}}
{{- end -}}
{{- toYaml $problems -}}
{{- end -}}

{{- define "kvorum.oidcConflicts" -}}
{{- $problems := list -}}
{{- $reasons := list -}}
{{- range $name, $text := .given -}}
{{- if and $text (hasPrefix "OIDC_" $name) }}{{ $reasons = append $reasons $name }}{{ end -}}
{{- end -}}
{{- if $reasons -}}
{{- $place := include "kvorum.settingPlace" (list .root (first $reasons)) -}}
{{- if not (or (hasKey .given "OIDC_ISSUER") (hasKey .given "OIDC_DISCOVERY_URL")) -}}
{{- $problems = append $problems (printf "%s requires OIDC_ISSUER or OIDC_DISCOVERY_URL. Set one of them too" $place) -}}
{{- end -}}
{{- if not (hasKey .given "OIDC_AUDIENCE") -}}
{{- $problems = append $problems (printf "%s requires OIDC_AUDIENCE. Set it too" $place) -}}
{{- end -}}
{{- end -}}
{{- toYaml $problems -}}
{{- end -}}
