{{/* Parsing of durations such as 1h30m, and defaults that depend on other durations. */}}

{{- define "kvorum.milliseconds" -}}
{{- $sum := 0 -}}
{{- $units := dict "" 1 "ms" 1 "s" 1000 "m" 60000 "min" 60000 "h" 3600000 "d" 86400000 "w" 604800000 "y" 31536000000 -}}
{{- range $part := regexFindAll "[0-9.]+(ms|s|min|m|h|d|w|y)?" (include "kvorum.scalar" . | nospace) -1 -}}
{{- $unit := regexFind "[a-z]+" $part -}}
{{- $sum = add $sum (mulf (trimSuffix $unit $part | float64) (get $units $unit) | int64) -}}
{{- end -}}
{{- $sum -}}
{{- end -}}

{{/*
The scrape timeout. Prometheus rejects one that exceeds the interval, so the default is capped at
the interval.
*/}}
{{- define "kvorum.scrapeTimeout" -}}
{{- $monitor := .Values.monitoring.serviceMonitor -}}
{{- $timeout := $monitor.scrapeTimeout | default "10s" -}}
{{- $interval := $monitor.interval | default "10s" -}}
{{- $isShort := lt (include "kvorum.milliseconds" $interval | int) 10000 -}}
{{- and (eq $timeout "10s") $isShort | ternary $interval $timeout -}}
{{- end -}}

{{/*
The renewal time. cert-manager requires it to be shorter than the lifetime, so the default is capped
at a third of that.
*/}}
{{- define "kvorum.renewBefore" -}}
{{- $renewed := .Values.certificates.renewBefore | default "720h" -}}
{{- $minutes := div (include "kvorum.milliseconds" (.Values.certificates.duration | default "2160h") | int) 60000 -}}
{{- $isShort := lt ($minutes | int) 129600 -}}
{{- and (eq $renewed "720h") $isShort | ternary (printf "%dm" (div $minutes 3)) $renewed -}}
{{- end -}}
