{{/*
Checks for changes that an upgrade cannot make, or can make only in steps. Each returns a list of
problems.
*/}}

{{/* The specs of this release's live StatefulSets, by name. */}}
{{- define "kvorum.liveSets" -}}
{{- $sets := dict -}}
{{- $names := list (include "kvorum.fullname" .) -}}
{{- if .Values.readReplicas -}}{{- $names = append $names (include "kvorum.readName" .) -}}{{- end -}}
{{- range $name := $names -}}
{{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace $name -}}
{{- $_ := set $sets $name .spec -}}
{{- end -}}
{{- end -}}
{{- toYaml $sets -}}
{{- end -}}

{{/*
Reject selector changes: Helm would update the Services before Kubernetes rejects the immutable
StatefulSet selector.
*/}}
{{- define "kvorum.selectorProblems" -}}
{{- $problems := list -}}
{{- $name := include "kvorum.name" . -}}
{{- range include "kvorum.liveSets" . | fromYaml -}}
{{- $had := dig "selector" "matchLabels" "app.kubernetes.io/name" $name . -}}
{{- if ne $had $name -}}
{{- $problems = append $problems (printf (cat
  "nameOverride would make the Services select pods named %s,"
  "but the running pods are named %s and cannot be renamed. Set nameOverride=%s")
  $name $had $had) -}}
{{- end -}}
{{- end -}}
{{- toYaml (uniq $problems) -}}
{{- end -}}

{{/*
The differences between persistence and a live PVC template. Fields that the values omit are
ignored, because Kubernetes or other tools may have added them.
*/}}
{{- define "kvorum.claimChanges" -}}
{{- $wanted := index . 0 -}}
{{- $claim := index . 1 -}}
{{- $changes := list -}}
{{- $size := dig "spec" "resources" "requests" "storage" "0" $claim -}}
{{- if ne (include "kvorum.bytes" $size) (include "kvorum.bytes" $wanted.size) -}}
{{- $changes = append $changes (printf "persistence.size is %s, but the PVC template has %s" $wanted.size $size) -}}
{{- end -}}
{{- $class := dig "spec" "storageClassName" nil $claim -}}
{{- /* Without the field, a PVC gets the default class. With an empty one, it has no class. */ -}}
{{- $class = kindIs "invalid" $class | ternary "the default class" ($class | default "no class") -}}
{{- $wantedClass := eq (toString $wanted.storageClass) "-" | ternary "no class" $wanted.storageClass -}}
{{- if and $wanted.storageClass (ne $wantedClass $class) -}}
{{- $changes = append $changes (printf
  "persistence.storageClass is %s, but the PVC template has %s"
  $wanted.storageClass $class) -}}
{{- end -}}
{{- $modes := dig "spec" "accessModes" list $claim -}}
{{- if ne (toJson $wanted.accessModes) (toJson $modes) -}}
{{- $changes = append $changes (printf
  "persistence.accessModes is %s, but the PVC template has %s"
  (join "," $wanted.accessModes) (join "," $modes)) -}}
{{- end -}}
{{- range $map := list "labels" "annotations" -}}
{{- range $key, $value := index $wanted $map -}}
{{- if ne $value (dig "metadata" $map $key "" $claim) -}}
{{- $changes = append $changes (printf "persistence.%s has %s=%s, but the PVC template does not" $map $key $value) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml $changes -}}
{{- end -}}

{{/*
PVC templates are immutable. Changing them requires recreating the StatefulSets while their pods
keep running.
*/}}
{{- define "kvorum.claimProblems" -}}
{{- $problems := list -}}
{{- $changes := list -}}
{{- $sets := include "kvorum.liveSets" . | fromYaml -}}
{{- range $sets -}}
{{- $claims := .volumeClaimTemplates -}}
{{- if ne (empty $claims) (not $.Values.persistence.enabled) -}}
{{- $problems = append $problems (printf
  "persistence.enabled cannot be changed after installation. Set it to %t, or install a new release from a backup"
  (not $.Values.persistence.enabled)) -}}
{{- else if $claims -}}
{{- $changes = concat $changes (include "kvorum.claimChanges" (list $.Values.persistence (first $claims)) | fromYamlArray) -}}
{{- end -}}
{{- end -}}
{{- with $changes | uniq -}}
{{- $problems = append $problems (printf (cat
  "%s. PVC templates are immutable."
  "Keep the previous value, or recreate the StatefulSet without deleting its pods: to expand volumes,"
  "first patch each PVC (kubectl -n %s patch pvc data-%s-0 …),"
  "then run kubectl -n %s delete statefulset %s --cascade=orphan, and upgrade again")
  (join "; " .) $.Release.Namespace (keys $sets | sortAlpha | first) $.Release.Namespace (keys $sets | sortAlpha | join " ")) -}}
{{- end -}}
{{- toYaml (uniq $problems) -}}
{{- end -}}

{{/*
The TLS mode (off, optional or required) that a node derives from its settings. Takes (list settings
prefix).
*/}}
{{- define "kvorum.tlsModeOf" -}}
{{- $settings := index . 0 -}}
{{- $prefix := index . 1 -}}
{{- $usual := empty (get $settings (print $prefix "TLS_CERT_FILE") | trim) | ternary "off" "required" -}}
{{- get $settings (print $prefix "TLS_MODE") | trim | lower | default $usual -}}
{{- end -}}

{{/*
Pods are updated one at a time, and a pod without TLS cannot talk to one that requires it. Without
cluster access, the pre-upgrade hook checks the step to peer TLS (service/kvorum/rollout/phases.py).
*/}}
{{- define "kvorum.tlsSteps" -}}
{{- $problems := list -}}
{{- $peers := include "kvorum.hasOwnPeerCertificate" . | empty | ternary "tls.peers" "config.PEER_TLS_MODE" -}}
{{- $public := empty .Values.tls.publicAuthority | ternary "" " and without tls.publicAuthority" -}}
{{- $steps := dict
  "off" (cat
    "requiring TLS in one step would reject existing clients."
    "Upgrade with tls.stage=optional, switch the clients to https://, then upgrade with tls.stage=required")
  "required" (cat
    "disabling TLS in one step would reject existing clients."
    "Upgrade with the previous tls.mode and tls.stage=optional, switch the clients to http://, then upgrade with tls.mode=off")
  "PEER_off" (printf (cat
    "the running pods have no peer TLS, so requiring it would disconnect new pods from them."
    "Upgrade with %s=optional, then with %s=required") $peers $peers)
  "PEER_required" (printf (cat
    "disabling peer TLS in one step would disconnect new pods from old ones."
    "Upgrade with %s=optional%s, then with %s=off") $peers $public $peers)
-}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (include "kvorum.fullname" .) -}}
{{- $live := .data | default dict -}}
{{- $settings := include "kvorum.configData" $ | fromYaml -}}
{{- range $prefix := list "" "PEER_" -}}
{{- $from := include "kvorum.tlsModeOf" (list $live $prefix) -}}
{{- $to := include "kvorum.tlsModeOf" (list $settings $prefix) -}}
{{- if and (ne $from $to) (not (has "optional" (list $from $to))) -}}
{{- $problems = append $problems (get $steps (print $prefix $from)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml $problems -}}
{{- end -}}

{{/*
Clients and pods need their credentials before new pods require them. Without cluster access, the
pre-upgrade hook checks that (service/kvorum/rollout/phases.py).
*/}}
{{- define "kvorum.authSteps" -}}
{{- $problems := list -}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (include "kvorum.fullname" .) -}}
{{- $live := .data | default dict -}}
{{- $stage := include "kvorum.authStage" $ -}}
{{- $peers := include "kvorum.peerStage" $ -}}
{{- $isOpen := not (hasKey $live "AUTH_SETUP_DIR") -}}
{{- $file := get $live "CLUSTER_SECRET_FILE" -}}
{{- if and $isOpen (eq $stage "required") -}}
{{- $problems = append $problems (cat
  "this release is open, and auth.enabled=true, the default, would lock out its clients."
  "To keep it open, set auth.enabled=false. To secure it, first upgrade with auth.stage=optional,auth.peers=optional."
  "See \"Secure a running release\" in the chart's README") -}}
{{- else if ne (include "kvorum.tlsModeOf" (list $live "PEER_")) "required" -}}
{{- if and (eq $peers "required") (not $file) -}}
{{- $problems = append $problems (cat
  "the running pods have no peer secret, so new pods would reject them."
  "Upgrade with auth.peers=optional, then with auth.peers=required") -}}
{{- else if and (eq $peers "off") (eq $file (printf "%s/required" (include "kvorum.peersDirectory" $))) -}}
{{- $problems = append $problems (cat
  "the running pods require the chart's peer secret, so they would reject new pods without it."
  "First upgrade with auth.enabled=true,auth.peers=optional, and without a CLUSTER_SECRET_FILE of your own") -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml $problems -}}
{{- end -}}
