{{- /*
Checks of value combinations that the schema cannot express. All problems are reported together.
*/}}
{{- $problems := list }}
{{- $fullname := include "kvorum.fullname" . }}
{{- $values := .Values }}
{{- $config := $values.config | default dict }}
{{- $tlsMode := include "kvorum.tlsMode" . }}
{{- $peerTls := include "kvorum.peerTls" . }}
{{- $live := include "kvorum.live" . | fromYaml }}

{{- /* Members */}}
{{- $count := int $values.replicaCount }}
{{- if and (eq (mod $count 2) 0) (not $values.allowEvenReplicas) }}
{{- $problems = append $problems (printf (cat
  "replicaCount is %d, but an even number of voters tolerates no more failures than %d and commits more slowly."
  "Use %d or %d, or set allowEvenReplicas=true")
  $count (sub $count 1) (sub $count 1) (add $count 1)) }}
{{- end }}

{{- /* Immutable values */}}
{{- with $live }}
{{- $pattern := include "kvorum.memberPattern" $ }}
{{- if and .members (ne .members $pattern) }}
{{- $problems = append $problems (printf (cat
  "clusterDomain would change the member addresses to %s from %s, and no node would start."
  "Set clusterDomain=%s. To use another domain, install a new release from a backup")
  $pattern .members (regexReplaceAll "^([^.]+[.]){3}svc[.]|:8001$" .members "")) }}
{{- end }}
{{- end }}
{{- range $found := list "kvorum.selectorProblems" "kvorum.claimProblems" "kvorum.tlsSteps" "kvorum.authSteps"
  "kvorum.authorityProblems" "kvorum.pullSecretProblems" "kvorum.applicationProblems" "kvorum.bootstrapProblems" }}
{{- $problems = concat $problems (include $found $ | fromYamlArray) }}
{{- end }}

{{- /* Retained PVCs */}}
{{- if and $values.persistence.enabled (not $live) }}
{{- $last := include "kvorum.keptReplicas" . }}
{{- if and $last (ne (int $last) (int $values.replicaCount)) }}
{{- $problems = append $problems (printf (cat
  "replicaCount is %d, but the PVCs retained from an earlier release belong to a cluster of %s nodes,"
  "and an install cannot scale it. Install with replicaCount=%s, then scale with helm upgrade."
  "To discard the data, delete the PVCs first (kubectl -n %s delete pvc data-%s-0 …)."
  "If the cluster was last resized with kubectl scale, delete the outdated ConfigMap %s-cluster")
  (int $values.replicaCount) $last $last $.Release.Namespace $fullname $fullname) }}
{{- end }}
{{- end }}

{{- /*
Renaming: Helm would replace the StatefulSet with a new, empty cluster. A different .Chart.Name is
not a rename, but another aliased dependency of a parent chart.
*/}}
{{- if not $live }}
{{- range (lookup "apps/v1" "StatefulSet" $.Release.Namespace "").items }}
{{- if and (dig "metadata" "annotations" "kvorum/members" "" .) (eq $.Release.Name (dig "metadata" "labels" "app.kubernetes.io/instance" "" .)) }}
{{- $name := dig "spec" "selector" "matchLabels" "app.kubernetes.io/name" "" . }}
{{- if regexMatch (printf "^%s-[0-9]+[.]" $.Chart.Name) (dig "metadata" "labels" "helm.sh/chart" "" .) }}
{{- $problems = append $problems (printf (cat
  "this release runs the cluster %s, and renaming it to %s would replace it with an empty one,"
  "because PVC names and member addresses contain the name."
  "Set nameOverride=%s and fullnameOverride=%s, or install %s as a new release from a backup")
  .metadata.name $fullname $name .metadata.name $fullname) }}
{{- else if eq $name (include "kvorum.name" $) }}
{{- $problems = append $problems (printf (cat
  "nameOverride is %s, which the cluster %s in this release also uses,"
  "so each Service would select the pods of both. Choose a different name")
  $name .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Names */}}
{{- $tag := regexFind ":[^:/]+$" $values.image.repository }}
{{- if and $tag (not $values.image.digest) }}
{{- $problems = append $problems (printf
  "image.repository ends in a tag: set image.repository=%s and image.tag=%s"
  (trimSuffix $tag $values.image.repository) (trimPrefix ":" $tag)) }}
{{- end }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" $fullname) }}
{{- $problems = append $problems (printf (cat
  "%q is not a valid Service name: it must start with a letter and contain only a-z, 0-9 and dashes."
  "Rename the release, or set fullnameOverride")
  $fullname) }}
{{- end }}
{{- $labels := dict "commonLabels" $values.commonLabels "podLabels" $values.podLabels "jobPodLabels" $values.jobPodLabels
  "service.labels" $values.service.labels "persistence.labels" $values.persistence.labels }}
{{- range $map := list "serviceMonitor" "rules" "dashboards" }}
{{- $_ := set $labels (printf "monitoring.%s.labels" $map) (index $values.monitoring $map).labels }}
{{- end }}
{{- range $map, $own := $labels }}
{{- range $label, $_ := $own }}
{{- if regexMatch "^(app\\.kubernetes\\.io/(name|instance|component|part-of|version|managed-by)|helm\\.sh/chart|kvorum/scrape)$" $label }}
{{- $problems = append $problems (printf "%s contains the label %s, which is reserved by the chart. Remove it" $map $label) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Settings */}}
{{- $owned := splitList " " (include "kvorum.ownedVariables" . | trim) }}
{{- range $name := $owned }}
{{- if hasKey $config $name }}
{{- $problems = append $problems (printf (cat
  "config.%s is set by the chart, from the pod name, replicaCount, readReplicas, clusterDomain, bindAddress,"
  "persistence and restorePort. Remove it")
  $name) }}
{{- end }}
{{- end }}
{{- $ports := dict "8001" "kvorum" "8081" "kvorum" "2379" ($values.etcd.enabled | ternary "kvorum" "") }}
{{- range $container := concat ($values.extraContainers | default list) ($values.initContainers | default list) }}
{{- range $container.ports }}{{ $_ := set $ports (.containerPort | int | toString) $container.name }}{{ end }}
{{- end }}
{{- with get $ports (include "kvorum.restorePort" $) }}
{{- $problems = append $problems (printf "restorePort is already a port of the container %s. Choose another one" .) }}
{{- end }}
{{- range $values.extraEnv }}
{{- if or (has .name $owned) (has .name (list "POD_NAME" "POD_NAMESPACE" "NODE_NAME" "OTEL_RESOURCE_ATTRIBUTES")) }}
{{- $problems = append $problems (printf "extraEnv contains %s, which is set by the chart. Remove it" .name) }}
{{- else if hasKey $config .name }}
{{- $problems = append $problems (printf "%s is set in both config and extraEnv. Remove one of them" .name) }}
{{- end }}
{{- end }}
{{- $problems = concat $problems (include "kvorum.settingProblems" $ | fromYamlArray) }}
{{- with include "kvorum.otlpEndpoint" $ }}
{{- $name := get $config "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT" | empty | ternary "OTEL_EXPORTER_OTLP_ENDPOINT" "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT" }}
{{- if ne (include "kvorum.otlpProtocol" $) "grpc" }}
{{- if not (regexMatch "(?i)^https?://[^/]" .) }}
{{- $problems = append $problems (printf
  "config.%s is %q, but it must be a URL, such as http://otel-collector.observability:4318"
  $name .) }}
{{- end }}
{{- else if not (regexMatch "(?i)^https?://[^/]+/*$" .) }}
{{- $problems = append $problems (printf (cat
  "config.%s is %q, but it must be a URL without a path,"
  "such as http://otel-collector.observability:4317. For HTTP, set"
  "config.OTEL_EXPORTER_OTLP_PROTOCOL to http/protobuf")
  $name .) }}
{{- end }}
{{- end }}

{{- /* Pods */}}
{{- $needed := add (int $values.preStopSeconds) 10 }}
{{- if lt (int $values.terminationGracePeriodSeconds) (int $needed) }}
{{- $problems = append $problems (printf (cat
  "terminationGracePeriodSeconds is %d,"
  "but after preStopSeconds (%d) a node needs 10 seconds to transfer leadership and drain. Set it to at least %d")
  (int $values.terminationGracePeriodSeconds) (int $values.preStopSeconds) $needed) }}
{{- end }}
{{- $users := ternary (list "users") list $values.auth.enabled }}
{{- $clientTls := ternary list (list "client-tls") (empty $values.tls.clientSecret) }}
{{- range $values.extraVolumes }}
{{- if has .name (concat (list "data" "tmp" "tls" "kvorum-desired" "kvorum-peers") $users $clientTls) }}
{{- $problems = append $problems (printf "extraVolumes contains a volume named %s, which is reserved by the chart. Rename it" .name) }}
{{- end }}
{{- end }}

{{- $problems = concat $problems (include "kvorum.resourceProblems" $ | fromYamlArray) }}

{{- /* Services and ingress */}}
{{- $problems = concat $problems (include "kvorum.exposureProblems" $ | fromYamlArray) }}
{{- if and $values.etcd.enabled (eq (int $values.service.port) 2379) }}
{{- $problems = append $problems "service.port is 2379, which etcd.enabled uses for the etcd API. Choose another port" }}
{{- end }}
{{- if and $values.ingress.enabled (not $values.ingress.hosts) }}
{{- $problems = append $problems "ingress.enabled requires ingress.hosts, or the Ingress would receive traffic for all hosts. List at least one" }}
{{- end }}
{{- if and $values.httpRoute.enabled (not $values.httpRoute.parentRefs) }}
{{- $problems = append $problems "httpRoute.enabled requires httpRoute.parentRefs. List the Gateway to attach to" }}
{{- end }}
{{- if and $values.certificates.enabled (not $values.certificates.existingSecret) (not $values.certificates.issuerRef.name) }}
{{- $problems = append $problems (cat
  "certificates.enabled requires a source."
  "Set certificates.existingSecret, or certificates.issuerRef.name for cert-manager") }}
{{- end }}

{{- with $values.certificates }}
{{- if and (include "kvorum.isIssued" $) .duration
  (ge (include "kvorum.milliseconds" (include "kvorum.renewBefore" $) | int) (include "kvorum.milliseconds" .duration | int)) }}
{{- $problems = append $problems (printf (cat
  "certificates.renewBefore (%s) must be less than certificates.duration (%s)."
  "Unset renewBefore, or raise the duration")
  .renewBefore .duration) }}
{{- end }}
{{- end }}

{{- /* TLS */}}
{{- if and (eq $tlsMode "existing") (not $values.certificates.existingSecret) }}
{{- $problems = append $problems "tls.mode=existing requires certificates.existingSecret. Set it to a Secret with tls.crt, tls.key and ca.crt" }}
{{- end }}
{{- if and (eq $tlsMode "cert-manager") (not $values.certificates.issuerRef.name) }}
{{- $problems = append $problems "tls.mode=cert-manager requires certificates.issuerRef.name. Set it to your issuer" }}
{{- end }}
{{- range $name, $_ := include "kvorum.tlsData" $ | fromYaml }}
{{- if hasKey $config $name }}
{{- $problems = append $problems (printf "config.%s is set by the chart, from the tls values. Remove it" $name) }}
{{- end }}
{{- end }}
{{- if and (eq $tlsMode "generated") $values.tls.publicAuthority }}
{{- $problems = append $problems (cat
  "tls.mode=generated conflicts with tls.publicAuthority,"
  "because no trust store contains a generated CA. Unset publicAuthority") }}
{{- end }}
{{- if and (ne $peerTls "off") $values.tls.publicAuthority }}
{{- $problems = append $problems (cat
  "tls.peers conflicts with tls.publicAuthority,"
  "because peer authentication needs certificates from your own CA. Unset publicAuthority, or set tls.peers=off") }}
{{- end }}
{{- if and $values.ingress.enabled (eq $tlsMode "off") (eq (include "kvorum.certificateSource" $) "generated") }}
{{- range $values.ingress.tls }}
{{- if eq (toString .secretName) (include "kvorum.certificateSecret" $) }}
{{- $problems = append $problems (printf (cat
  "ingress.tls names the Secret %s, which the chart generates for the nodes' traffic to each other."
  "Give the Ingress's Secret another name, and delete the old one")
  .secretName) }}
{{- end }}
{{- end }}
{{- end }}
{{- $extraSecrets := include "kvorum.extraObjects" (list $ "Secret") | fromYaml }}
{{- if and (eq (include "kvorum.certificateSource" $) "generated") (hasKey $extraSecrets (include "kvorum.certificateSecret" $)) }}
{{- $problems = append $problems (printf (cat
  "extraManifests has the Secret %s, which the chart generates for the nodes."
  "Give yours another name. If it is the nodes' certificate, name it in certificates.existingSecret,"
  "and set tls.mode=existing or certificates.enabled=true")
  (include "kvorum.certificateSecret" $)) }}
{{- end }}

{{- if and (eq $tlsMode "off") (eq (include "kvorum.tlsModeOf" (list (include "kvorum.configData" $ | fromYaml) "")) "required") }}
{{- $problems = append $problems (cat
  "config.TLS_MODE or config.TLS_CERT_FILE makes the nodes reject plain HTTP,"
  "which probes and Jobs use with tls.mode=off."
  "Set tls.mode instead (existing uses certificates.existingSecret), or set config.TLS_MODE=optional") }}
{{- end }}
{{- if and $values.tls.clientSecret (eq $tlsMode "off") }}
{{- $problems = append $problems "tls.clientSecret needs TLS: set tls.mode" }}
{{- end }}
{{- if and $values.tls.requireClientCertificate (not $values.tls.clientSecret) }}
{{- $problems = append $problems (cat
  "tls.requireClientCertificate needs tls.clientSecret:"
  "name a Secret with the clients' CA (ca.crt) and a client certificate for the chart's jobs (tls.crt, tls.key)") }}
{{- end }}
{{- if and $values.tls.requireClientCertificate (ne $values.tls.stage "required") }}
{{- $problems = append $problems "tls.requireClientCertificate needs tls.stage=required: plain HTTP carries no certificate" }}
{{- end }}
{{- if regexMatch (include "kvorum.settingRules" $ | fromJson).truePattern (get $config "TLS_CLIENT_CERT_REQUIRED" | toString) }}
{{- $problems = append $problems (cat
  "config.TLS_CLIENT_CERT_REQUIRED would lock out the chart's jobs:"
  "set tls.requireClientCertificate and tls.clientSecret instead") }}
{{- end }}

{{- /* Authentication */}}
{{- if and $values.auth.enabled (hasKey $config "AUTH_SETUP_DIR") }}
{{- $problems = append $problems "config.AUTH_SETUP_DIR is set by the chart when auth.enabled is true. Remove it" }}
{{- end }}
{{- with $values.monitoring.serviceMonitor }}
{{- if and $values.auth.enabled .enabled .namespace (ne .namespace $.Release.Namespace) }}
{{- $problems = append $problems (cat
  "auth.enabled conflicts with monitoring.serviceMonitor.namespace,"
  "because a ServiceMonitor can read the password only from its own namespace."
  "Unset the namespace, and let Prometheus select ServiceMonitors in the release namespace") }}
{{- end }}
{{- end }}

{{- /* Monitoring */}}
{{- with $values.monitoring.serviceMonitor }}
{{- if and .enabled .interval
  (gt (include "kvorum.milliseconds" (include "kvorum.scrapeTimeout" $) | int) (include "kvorum.milliseconds" .interval | int)) }}
{{- $problems = append $problems (printf (cat
  "monitoring.serviceMonitor.scrapeTimeout (%s) exceeds the interval (%s), so Prometheus would scrape nothing."
  "Unset scrapeTimeout, or raise the interval")
  .scrapeTimeout .interval) }}
{{- end }}
{{- end }}

{{- /* Backups */}}
{{- with $values.backup }}
{{- if .enabled }}
{{- if and (not .persistence.enabled) (not .s3.bucket) }}
{{- $problems = append $problems "backup.enabled requires a destination. Set backup.s3.bucket or backup.persistence.enabled=true" }}
{{- end }}
{{- if and .persistence.enabled .s3.bucket }}
{{- $problems = append $problems "backup has two destinations, backup.persistence and backup.s3.bucket. Choose one" }}
{{- end }}
{{- if and .s3.bucket (not .s3.existingSecret) (not .s3.workloadIdentity) }}
{{- $problems = append $problems (cat
  "backup.s3 requires credentials."
  "Set backup.s3.existingSecret, or backup.s3.workloadIdentity=true to use the pod's service account") }}
{{- end }}
{{- $own := concat (list "tmp") $users $clientTls (ternary (list "backups") list .persistence.enabled) }}
{{- if include "kvorum.trustEnv" $ }}
{{- $own = append $own "authority" }}
{{- end }}
{{- range .extraVolumes }}
{{- if has .name $own }}
{{- $problems = append $problems (printf "backup.extraVolumes contains a volume named %s, which is reserved by the chart. Rename it" .name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- if $problems }}
{{- fail (printf "\n\nkvorum: invalid values:\n  - %s\n" (join "\n  - " $problems)) }}
{{- end }}
