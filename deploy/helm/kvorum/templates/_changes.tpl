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
{{- $problems = append $problems "persistence.enabled cannot be changed after installation. Install a new release from a backup" -}}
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
{{- $steps := dict
  "off" (cat
    "requiring TLS in one step would reject existing clients."
    "Upgrade with tls.stage=optional, switch the clients to https://, then upgrade with tls.stage=required")
  "required" (cat
    "disabling TLS in one step would reject existing clients."
    "Upgrade with tls.stage=optional, switch the clients to http://, then upgrade with tls.mode=off")
  "PEER_off" (cat
    "the running pods have no peer TLS, so tls.peers=required, the default, would disconnect new pods from them."
    "Upgrade with tls.peers=optional, then with tls.peers=required")
  "PEER_required" "disabling peer TLS in one step would disconnect new pods from old ones. Upgrade with tls.peers=optional, then with tls.peers=off"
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
{{- $choice := cat
  "To keep it open, set auth.enabled=false. To secure it, first upgrade with auth.stage=optional,auth.peers=optional."
  "In both cases, add host names that the chart does not know, such as a load balancer's, to config.ALLOWED_HOSTS."
  "See \"Secure a running release\" in the chart's README" -}}
{{- if and $isOpen (eq $stage "required") -}}
{{- $problems = append $problems (cat "this release is open, and auth.enabled=true, the default, would lock out its clients." $choice) -}}
{{- else if and $isOpen (eq $stage "off") (not (hasKey $live "ALLOW_ANONYMOUS")) (ne (toString $.Values.auth.stage) "required") -}}
{{- $problems = append $problems (cat
  "this release is open, and --reuse-values cannot show whether you chose that. Use --reset-then-reuse-values." $choice) -}}
{{- else if ne (include "kvorum.tlsModeOf" (list $live "PEER_")) "required" -}}
{{- if and (eq $peers "required") (not $file) -}}
{{- $problems = append $problems (cat
  "the running pods have no peer secret, so new pods would reject them."
  "Upgrade with auth.peers=optional, then with auth.peers=required") -}}
{{- else if and (eq $peers "off") (eq $file (printf "%s/required" (include "kvorum.peersDirectory" $))) -}}
{{- $problems = append $problems (cat
  "the running pods require the chart's peer secret, so they would reject new pods without it."
  "First upgrade with auth.enabled=true,auth.peers=optional") -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml $problems -}}
{{- end -}}

{{/* The name of the certificate Secret that the running pods mount, or empty. */}}
{{- define "kvorum.liveCertificateSecret" -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "kvorum.fullname" .) -}}
{{- range dig "spec" "template" "spec" "volumes" list $set -}}
{{- if eq .name "tls" -}}{{- dig "secret" "secretName" "" . -}}{{- end -}}
{{- end -}}
{{- end -}}

{{/* The CA certificates in a Secret's data, as a sorted list. */}}
{{- define "kvorum.authoritiesOf" -}}
{{- $pem := index . "ca.crt" | default "" | b64dec | nospace -}}
{{- regexFindAll "BEGINCERTIFICATE-+[^-]+" $pem -1 | uniq | sortAlpha | toYaml -}}
{{- end -}}

{{/*
The tls.mode that created a Secret, judging by its labels and annotations. Empty if a user created
it.
*/}}
{{- define "kvorum.makerOf" -}}
{{- if dig "metadata" "annotations" "cert-manager.io/certificate-name" "" . -}}cert-manager
{{- else if eq "node" (dig "metadata" "labels" "app.kubernetes.io/component" "" .) -}}generated
{{- end -}}
{{- end -}}

{{/*
Reject a CA change while TLS is required: old and new pods would reject each other's certificates,
and the pre-upgrade hook those of all pods. A template cannot check who signed a certificate, but a
CA that the chart generated cannot have signed any other.
*/}}
{{- define "kvorum.authorityProblems" -}}
{{- $problems := list -}}
{{- $mode := include "kvorum.certificateSource" . -}}
{{- $from := include "kvorum.liveCertificateSecret" . -}}
{{- $to := include "kvorum.certificateSecret" . -}}
{{- $next := lookup "v1" "Secret" .Release.Namespace $to -}}
{{- $maker := include "kvorum.makerOf" $next -}}
{{- /* The hook reports the Secret of any other Certificate, which must not be deleted. */ -}}
{{- $certificate := dig "metadata" "annotations" "cert-manager.io/certificate-name" "" $next -}}
{{- $isTaken := and (eq $mode "generated") (eq $certificate (include "kvorum.fullname" .)) -}}
{{- $isNewCa := or $isTaken (and (eq $mode "generated") (not $next)) (and (eq $mode "cert-manager") (eq $maker "generated")) -}}
{{- $live := dig "data" dict (lookup "v1" "ConfigMap" .Release.Namespace (include "kvorum.fullname" .)) -}}
{{- $settings := include "kvorum.configData" . | fromYaml -}}
{{- $isRequired := false -}}
{{- range $prefix := list "" "PEER_" -}}
{{- $modes := list (include "kvorum.tlsModeOf" (list $live $prefix)) (include "kvorum.tlsModeOf" (list $settings $prefix)) -}}
{{- $isRequired = or $isRequired (and (has "required" $modes) (not (has "off" $modes))) -}}
{{- end -}}
{{- if and $from $isRequired (not .Values.tls.publicAuthority) -}}
{{- $old := dig "data" dict (lookup "v1" "Secret" .Release.Namespace $from) -}}
{{- $new := dig "data" dict $next -}}
{{- $known := include "kvorum.authoritiesOf" $old -}}
{{- $wanted := include "kvorum.authoritiesOf" $new -}}
{{- $way := "upgrade with tls.stage=optional,tls.peers=optional first and set them back to required afterwards (see docs/how-to/kubernetes.md)" -}}
{{- if $isNewCa -}}
{{- $problems = append $problems (printf (cat
  "%s creates a new CA that the running pods do not trust, so old and new pods would reject each other."
  "Keep the current tls.mode and the Secret %s, or %s")
  (eq $mode (include "kvorum.tlsMode" .) | ternary (print "tls.mode=" $mode) "this upgrade") $from $way) -}}
{{- else if and (ne $known "[]") (ne $wanted "[]") (ne $known $wanted) (ne (index $old "tls.crt") (index $new "tls.crt")) -}}
{{- $problems = append $problems (printf (cat
  "the Secret %s has a different certificate and ca.crt from %s, which the pods use now,"
  "so old and new pods would reject each other."
  "Put both CAs into ca.crt of both Secrets and wait until all pods have loaded it, or %s")
  $to $from $way) -}}
{{- end -}}
{{- else if $isTaken -}}
{{- $problems = append $problems (printf (cat
  "the chart generates the Secret %s, but cert-manager already manages it."
  "Delete it together with its Certificate, or cert-manager recreates it:"
  "kubectl -n %s delete certificate/%s secret/%s")
  $to .Release.Namespace $certificate $to) -}}
{{- end -}}
{{- toYaml $problems -}}
{{- end -}}
