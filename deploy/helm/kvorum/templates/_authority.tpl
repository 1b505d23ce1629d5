{{/* Checks for an upgrade that changes the CA of the nodes' certificate. */}}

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
The ports that use the chart's certificate and would reject another CA during this upgrade, as a
YAML map from "clients" and "peers" to their TLS mode in the new values.
*/}}
{{- define "kvorum.strictPorts" -}}
{{- $ports := dict -}}
{{- $live := dig "data" dict (lookup "v1" "ConfigMap" .Release.Namespace (include "kvorum.fullname" .)) -}}
{{- $settings := include "kvorum.configData" . | fromYaml -}}
{{- range $port, $prefix := dict "clients" "" "peers" "PEER_" -}}
{{- $modes := list (include "kvorum.tlsModeOf" (list $live $prefix)) (include "kvorum.tlsModeOf" (list $settings $prefix)) -}}
{{- $file := get $live (print $prefix "TLS_CERT_FILE") -}}
{{- if and (hasPrefix (print (include "kvorum.tlsDirectory" $) "/") $file) (has "required" $modes) (not (has "off" $modes)) -}}
{{- $_ := set $ports $port (last $modes) -}}
{{- end -}}
{{- end -}}
{{- toYaml $ports -}}
{{- end -}}

{{/*
Reject a CA change while TLS is required: old and new pods would reject each other's certificates,
and the pre-upgrade hook those of all pods. A template cannot check who signed a certificate, but a
CA that the chart generated cannot have signed any other.

If the generated Secret that the pods mount is missing, there is no CA to keep. The hook creates
another under the same name, which the running pods load too. Only their clients need notice.
*/}}
{{- define "kvorum.authorityProblems" -}}
{{- $problems := list -}}
{{- $mode := include "kvorum.certificateSource" . -}}
{{- $from := include "kvorum.liveCertificateSecret" . -}}
{{- $to := include "kvorum.certificateSecret" . -}}
{{- $current := and $from (lookup "v1" "Secret" .Release.Namespace $from) | default dict -}}
{{- $next := lookup "v1" "Secret" .Release.Namespace $to -}}
{{- /* The hook reports the Secret of any other Certificate, which must not be deleted. */ -}}
{{- $certificate := dig "metadata" "annotations" "cert-manager.io/certificate-name" "" $next -}}
{{- $isTaken := and (eq $mode "generated") (eq $certificate (include "kvorum.fullname" .)) -}}
{{- $isGenerated := and (eq $mode "generated") (not $next) -}}
{{- $isReissued := and (eq $mode "cert-manager") (eq (include "kvorum.makerOf" $next) "generated") -}}
{{- $ports := include "kvorum.strictPorts" . | fromYaml -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "kvorum.fullname" .) -}}
{{- /* As after a first `kubectl apply` whose hook never ran, so that no pod could start. */ -}}
{{- $otherSecret := lookup "v1" "Secret" .Release.Namespace (include "kvorum.peersSecret" .) -}}
{{- $isIdle := not (or $current $otherSecret (dig "status" "readyReplicas" 0 $set)) -}}
{{- $way := cat
  "first upgrade with tls.stage=optional,tls.peers=optional, and set them back to required afterwards."
  "See \"Switch to a generated CA\" in the chart's README" -}}
{{- if or (not $from) (not $ports) $isIdle .Values.tls.publicAuthority -}}
{{- if $isTaken -}}
{{- $problems = append $problems (printf (cat
  "the chart generates the Secret %s, but cert-manager already manages it."
  "Delete it together with its Certificate, or cert-manager recreates it:"
  "kubectl -n %s delete certificate/%s secret/%s")
  $to .Release.Namespace $certificate $to) -}}
{{- end -}}
{{- else if and $isGenerated (eq $from $to) -}}
{{- if eq (get $ports "clients") "required" -}}
{{- $problems = append $problems (printf (cat
  "the Secret %s is missing, and clients would not trust the CA of a new one. Restore it from a backup."
  "Otherwise upgrade with tls.stage=optional, give the clients the new ca.crt, and upgrade with tls.stage=required")
  $to) -}}
{{- end -}}
{{- else if or $isTaken $isGenerated $isReissued -}}
{{- $problems = append $problems (printf (cat
  "%s creates a new CA that the running pods do not trust, so old and new pods would reject each other."
  "Keep the source of the Secret %s (%s). To switch, %s")
  (eq $mode (include "kvorum.tlsMode" .) | ternary (print "tls.mode=" $mode) "this upgrade")
  $from (include "kvorum.makerOf" $current | default "existing") $way) -}}
{{- else -}}
{{- $old := dig "data" dict $current -}}
{{- $new := dig "data" dict $next -}}
{{- $known := include "kvorum.authoritiesOf" $old -}}
{{- $wanted := include "kvorum.authoritiesOf" $new -}}
{{- if and (ne $known "[]") (ne $wanted "[]") (ne $known $wanted) (ne (index $old "tls.crt") (index $new "tls.crt")) -}}
{{- $problems = append $problems (printf (cat
  "the Secret %s has a different certificate and ca.crt from %s, which the pods use now,"
  "so old and new pods would reject each other."
  "Put both CAs into ca.crt of both Secrets and wait until all pods have loaded it, or keep %s and %s")
  $to $from $from $way) -}}
{{- end -}}
{{- end -}}
{{- toYaml $problems -}}
{{- end -}}
