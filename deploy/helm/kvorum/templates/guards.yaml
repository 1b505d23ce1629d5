{{- /*
What the schema cannot see: values that do not fit together. All of it is told at once.
*/}}
{{- $problems := list }}
{{- $fullname := include "kvorum.fullname" . }}
{{- $values := .Values }}
{{- $config := $values.config | default dict }}
{{- $live := include "kvorum.live" . | fromYaml }}

{{- /* Members */}}
{{- if not $values.allowEvenReplicas }}
{{- range $name := list "replicaCount" "foundingReplicas" }}
{{- $count := index $values $name | default 1 | int }}
{{- if eq (mod $count 2) 0 }}
{{- $problems = append $problems (printf "%s is %d: an even number of voters survives no more failures than %d and agrees more slowly. Take %d or %d, or say allowEvenReplicas=true" $name $count (sub $count 1) (sub $count 1) (add $count 1)) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* What cannot be changed any more */}}
{{- with $live }}
{{- if and .founders $values.foundingReplicas (ne .founders (int $values.foundingReplicas | toString)) }}
{{- $problems = append $problems (printf "foundingReplicas is %d, but this cluster was founded by %s nodes. That never changes: leave it out, or say %s. How many nodes there are now is replicaCount" (int $values.foundingReplicas) .founders .founders) }}
{{- end }}
{{- $pattern := include "kvorum.memberPattern" $ }}
{{- if and .members (ne .members $pattern) }}
{{- $problems = append $problems (printf "clusterDomain would make the members %s, who are %s: an address is a part of its member, so no node would start. Install anew under the other domain, from a backup" $pattern .members) }}
{{- end }}
{{- end }}
{{- range $found := list "kvorum.selectorProblems" "kvorum.claimProblems" "kvorum.tlsSteps" "kvorum.authorityProblems" }}
{{- $problems = concat $problems (include $found $ | fromYamlArray) }}
{{- end }}

{{- /* What an earlier release left behind: most founders without data would found a second cluster beside it */}}
{{- if and $values.persistence.enabled (not $live) }}
{{- $founding := include "kvorum.foundingReplicas" . | int }}
{{- $kept := include "kvorum.foundersWith" (list . "PersistentVolumeClaim" "data-") | int }}
{{- $last := include "kvorum.keptReplicas" . }}
{{- if and $last (ne (int $last) (int $values.replicaCount)) }}
{{- $problems = append $problems (printf "replicaCount is %d, but the claims that an earlier release left are those of a cluster of %s nodes, which is not scaled by an install. Install with replicaCount=%s, and scale afterwards with helm upgrade. If the data are not wanted, delete the claims first (kubectl -n %s delete pvc data-%s-0 …); if kubectl scale changed the number last, delete the ConfigMap %s-cluster, which tells it" (int $values.replicaCount) $last $last $.Release.Namespace $fullname $fullname) }}
{{- else if and $kept (gt (mul 2 (sub $founding $kept)) $founding) }}
{{- $problems = append $problems (printf "of %d founding nodes only %d would find the claim (data-%s-n) that an earlier release left: the others are a majority, and could form a cluster of their own without these data. Install with the replicaCount that there was last, and scale afterwards; or delete the claims if the data are not wanted" $founding $kept $fullname) }}
{{- end }}
{{- end }}

{{- /* A new name: Helm would remove the old set, and found an empty cluster in its place. Under another alias, which is
.Chart.Name, a chart around this one has a further cluster. */}}
{{- if not $live }}
{{- range (lookup "apps/v1" "StatefulSet" $.Release.Namespace "").items }}
{{- if and (dig "metadata" "annotations" "kvorum/members" "" .) (eq $.Release.Name (dig "metadata" "labels" "app.kubernetes.io/instance" "" .)) }}
{{- $name := dig "spec" "selector" "matchLabels" "app.kubernetes.io/name" "" . }}
{{- if regexMatch (printf "^%s-[0-9]+[.]" $.Chart.Name) (dig "metadata" "labels" "helm.sh/chart" "" .) }}
{{- $problems = append $problems (printf "this release has the cluster %s, and %s would be an empty one in its place: a name is a part of claims and of members' addresses, and cannot be changed. Set nameOverride=%s and fullnameOverride=%s; or install %s as another release, from a backup" .metadata.name $fullname $name .metadata.name $fullname) }}
{{- else if eq $name (include "kvorum.name" $) }}
{{- $problems = append $problems (printf "nameOverride is %s, as that of the cluster %s in this release: the Services of each would lead to the pods of both. Take another one" $name .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Names */}}
{{- $tag := regexFind ":[^:/]+$" $values.image.repository }}
{{- if and $tag (not $values.image.digest) }}
{{- $problems = append $problems (printf "image.repository ends in a tag: set image.repository=%s and image.tag=%s" (trimSuffix $tag $values.image.repository) (trimPrefix ":" $tag)) }}
{{- end }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" $fullname) }}
{{- $problems = append $problems (printf "the name %q is no name of a Service: it must begin with a letter and have only a-z, 0-9 and dashes. Name the release otherwise, or set fullnameOverride" $fullname) }}
{{- end }}
{{- $labels := dict "commonLabels" $values.commonLabels "podLabels" $values.podLabels "jobPodLabels" $values.jobPodLabels "service.labels" $values.service.labels "persistence.labels" $values.persistence.labels }}
{{- range $map := list "serviceMonitor" "rules" "dashboards" }}
{{- $_ := set $labels (printf "monitoring.%s.labels" $map) (index $values.monitoring $map).labels }}
{{- end }}
{{- range $map, $own := $labels }}
{{- range $label, $_ := $own }}
{{- if regexMatch "^(app\\.kubernetes\\.io/(name|instance|component|part-of|version|managed-by)|helm\\.sh/chart|kvorum/scrape)$" $label }}
{{- $problems = append $problems (printf "%s has %s, which the chart sets and selects by" $map $label) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Settings */}}
{{- $owned := splitList " " (include "kvorum.ownedVariables" . | trim) }}
{{- range $name := $owned }}
{{- if hasKey $config $name }}
{{- $problems = append $problems (printf "config.%s is the chart's own: it follows from the pod's name, replicaCount, readReplicas, clusterDomain, bindAddress and persistence" $name) }}
{{- end }}
{{- end }}
{{- range $values.extraEnv }}
{{- if or (has .name $owned) (has .name (list "POD_NAME" "POD_NAMESPACE" "NODE_NAME" "OTEL_RESOURCE_ATTRIBUTES")) }}
{{- $problems = append $problems (printf "extraEnv names %s, which the chart sets itself" .name) }}
{{- else if hasKey $config .name }}
{{- $problems = append $problems (printf "%s is in config and in extraEnv: the latter would win. Keep one" .name) }}
{{- end }}
{{- end }}
{{- /* An empty entry means the node's default, as in the ConfigMap. */}}
{{- $low := get $config "MIN_ELECTION_TIMEOUT_MS" | default 500 | int }}
{{- $high := get $config "MAX_ELECTION_TIMEOUT_MS" | default 700 | int }}
{{- $heartbeat := get $config "BROADCAST_TIME_MS" | default 100 | int }}
{{- if ge $low $high }}
{{- $problems = append $problems (printf "config.MIN_ELECTION_TIMEOUT_MS, %d, is not less than MAX_ELECTION_TIMEOUT_MS, %d: the timeout is drawn between the two" $low $high) }}
{{- end }}
{{- if lt $low (mul 2 $heartbeat | int) }}
{{- $problems = append $problems (printf "config.MIN_ELECTION_TIMEOUT_MS, %d, is less than twice BROADCAST_TIME_MS, %d: one late heartbeat would start an election. Usual are %d to %d" $low $heartbeat (mul 5 $heartbeat) (mul 10 $heartbeat)) }}
{{- end }}
{{- with get $config "OTEL_EXPORTER_OTLP_ENDPOINT" }}
{{- if not (regexMatch "^https?://[^/]+:[0-9]+/?$" .) }}
{{- $problems = append $problems (printf "config.OTEL_EXPORTER_OTLP_ENDPOINT is %q: it must be a URL with a port, such as http://otel-collector.observability:4317" .) }}
{{- end }}
{{- end }}

{{- /* Pods */}}
{{- $needed := add (int $values.preStopSeconds) 10 }}
{{- if lt (int $values.terminationGracePeriodSeconds) (int $needed) }}
{{- $problems = append $problems (printf "terminationGracePeriodSeconds is %d: after preStopSeconds, %d, a node hands over and drains; give it 10 seconds more than that, %d" (int $values.terminationGracePeriodSeconds) (int $values.preStopSeconds) $needed) }}
{{- end }}
{{- $users := ternary (list "users") list $values.auth.enabled }}
{{- $clientTls := ternary list (list "client-tls") (empty $values.tls.clientSecret) }}
{{- range $values.extraVolumes }}
{{- if has .name (concat (list "data" "tmp" "tls") $users $clientTls) }}
{{- $problems = append $problems (printf "extraVolumes has one called %s, which is the chart's own" .name) }}
{{- end }}
{{- end }}

{{- $problems = concat $problems (include "kvorum.resourceProblems" $ | fromYamlArray) }}

{{- /* Ways in */}}
{{- if and $values.etcd.enabled (eq (int $values.service.port) 2379) }}
{{- $problems = append $problems "service.port is 2379, where etcd.enabled serves etcd's API: take another port" }}
{{- end }}
{{- if and $values.ingress.enabled (not $values.ingress.hosts) }}
{{- $problems = append $problems "ingress.enabled without ingress.hosts: an Ingress for every host would take everybody's traffic. Name at least one" }}
{{- end }}
{{- if and $values.httpRoute.enabled (not $values.httpRoute.parentRefs) }}
{{- $problems = append $problems "httpRoute.enabled without httpRoute.parentRefs: name the Gateway that the route belongs to" }}
{{- end }}
{{- if and $values.certificates.enabled (not $values.certificates.existingSecret) (not $values.certificates.issuerRef.name) }}
{{- $problems = append $problems "certificates.enabled without a source: set certificates.existingSecret, or certificates.issuerRef.name of cert-manager" }}
{{- end }}

{{- with $values.certificates }}
{{- if and (include "kvorum.isIssued" $) .duration (ge (include "kvorum.milliseconds" (include "kvorum.renewBefore" $) | int) (include "kvorum.milliseconds" .duration | int)) }}
{{- $problems = append $problems (printf "certificates.renewBefore, %s, is not less than certificates.duration, %s: cert-manager would refuse both. Leave renewBefore out, or raise the duration" .renewBefore .duration) }}
{{- end }}
{{- end }}

{{- /* TLS */}}
{{- if ne $values.tls.mode "off" }}
{{- if and (eq $values.tls.mode "existing") (not $values.certificates.existingSecret) }}
{{- $problems = append $problems "tls.mode=existing without certificates.existingSecret: name the Secret, with tls.crt, tls.key and ca.crt" }}
{{- end }}
{{- if and (eq $values.tls.mode "cert-manager") (not $values.certificates.issuerRef.name) }}
{{- $problems = append $problems "tls.mode=cert-manager without certificates.issuerRef.name: name its issuer" }}
{{- end }}
{{- range $name, $_ := include "kvorum.tlsData" $ | fromYaml }}
{{- if hasKey $config $name }}
{{- $problems = append $problems (printf "config.%s follows from tls.mode and tls.stage" $name) }}
{{- end }}
{{- end }}
{{- if and (eq $values.tls.mode "generated") $values.tls.publicAuthority }}
{{- $problems = append $problems "tls.mode=generated with tls.publicAuthority: nobody knows the authority that Helm makes without its ca.crt. Leave publicAuthority out" }}
{{- end }}
{{- if and (ne $values.tls.peers "off") $values.tls.publicAuthority }}
{{- $problems = append $problems "tls.peers with tls.publicAuthority: nodes prove to each other who they are by certificates of your own authority; public ones are for servers alone" }}
{{- end }}
{{- end }}

{{- if and (eq $values.tls.mode "off") (eq (include "kvorum.tlsModeOf" (list $config "")) "required") }}
{{- $problems = append $problems "config.TLS_MODE or config.TLS_CERT_FILE has the nodes refuse plain HTTP, which probes and jobs speak with tls.mode=off: set tls.mode instead (existing: the certificate in certificates.existingSecret), or config.TLS_MODE=optional" }}
{{- end }}
{{- if and (eq $values.tls.mode "off") (ne $values.tls.peers "off") }}
{{- $problems = append $problems "tls.peers needs certificates: set tls.mode" }}
{{- end }}
{{- if and $values.tls.clientSecret (eq $values.tls.mode "off") }}
{{- $problems = append $problems "tls.clientSecret needs TLS: set tls.mode" }}
{{- end }}
{{- if and $values.tls.requireClientCertificate (not $values.tls.clientSecret) }}
{{- $problems = append $problems "tls.requireClientCertificate needs tls.clientSecret: name a Secret with the clients' CA (ca.crt) and a client certificate for the chart's jobs (tls.crt, tls.key)" }}
{{- end }}
{{- if and $values.tls.requireClientCertificate (ne $values.tls.stage "required") }}
{{- $problems = append $problems "tls.requireClientCertificate needs tls.stage=required: plain HTTP carries no certificate" }}
{{- end }}
{{- if eq (get $config "TLS_CLIENT_CERT_REQUIRED" | toString) "true" }}
{{- $problems = append $problems "config.TLS_CLIENT_CERT_REQUIRED would lock out the chart's jobs: set tls.requireClientCertificate and tls.clientSecret instead" }}
{{- end }}

{{- /* Users */}}
{{- if and $values.auth.enabled (hasKey $config "AUTH_SETUP_DIR") }}
{{- $problems = append $problems "config.AUTH_SETUP_DIR follows from auth.enabled" }}
{{- end }}
{{- with $values.monitoring.serviceMonitor }}
{{- if and $values.auth.enabled .enabled .namespace (ne .namespace $.Release.Namespace) }}
{{- $problems = append $problems "auth.enabled with monitoring.serviceMonitor.namespace: a ServiceMonitor finds its password in its own namespace alone. Leave the namespace out, and let Prometheus select ServiceMonitors of this one" }}
{{- end }}
{{- end }}

{{- /* Generated Secrets are kept by looking them up. A cluster returns a list even if it is empty or the namespace
does not exist yet; without a cluster, lookup returns nothing. */}}
{{- if not (or $values.allowOfflineSecrets $live (lookup "apps/v1" "StatefulSet" .Release.Namespace "")) }}
{{- $risk := "but the chart is rendered without a cluster to look up the existing one, so each apply would replace it and lock out clients" }}
{{- $otherwise := "render with --dry-run=server --take-ownership, or set allowOfflineSecrets=true if this output is applied at most once" }}
{{- if eq $values.tls.mode "generated" }}
{{- $problems = append $problems (printf "tls.mode=generated creates the Secret %s, %s. Set tls.mode to existing or cert-manager, %s" (include "kvorum.certificateSecret" .) $risk $otherwise) }}
{{- end }}
{{- if and $values.auth.enabled (not $values.auth.existingSecret) }}
{{- $problems = append $problems (printf "auth.enabled creates the Secret %s, %s. Set auth.existingSecret, %s" (include "kvorum.usersSecret" .) $risk $otherwise) }}
{{- end }}
{{- end }}

{{- /* Monitoring */}}
{{- with $values.monitoring.serviceMonitor }}
{{- if and .enabled .interval (gt (include "kvorum.milliseconds" (include "kvorum.scrapeTimeout" $) | int) (include "kvorum.milliseconds" .interval | int)) }}
{{- $problems = append $problems (printf "monitoring.serviceMonitor.scrapeTimeout, %s, is more than its interval, %s: Prometheus would refuse both and scrape nothing. Leave scrapeTimeout out, or raise the interval" .scrapeTimeout .interval) }}
{{- end }}
{{- end }}

{{- /* Backups */}}
{{- with $values.backup }}
{{- if .enabled }}
{{- if and (not .persistence.enabled) (not .s3.bucket) }}
{{- $problems = append $problems "backup.enabled without a destination: set backup.s3.bucket, or backup.persistence.enabled=true" }}
{{- end }}
{{- if and .persistence.enabled .s3.bucket }}
{{- $problems = append $problems "backup has two destinations, backup.persistence and backup.s3.bucket: choose one" }}
{{- end }}
{{- if and .s3.bucket (not .s3.existingSecret) (not .s3.workloadIdentity) }}
{{- $problems = append $problems "backup.s3 without credentials: set backup.s3.existingSecret, or backup.s3.workloadIdentity=true if the pod's service account is enough" }}
{{- end }}
{{- $own := concat (list "tmp") $users $clientTls (ternary (list "backups") list .persistence.enabled) }}
{{- if include "kvorum.trustEnv" $ }}
{{- $own = append $own "authority" }}
{{- end }}
{{- range .extraVolumes }}
{{- if has .name $own }}
{{- $problems = append $problems (printf "backup.extraVolumes has one called %s, which is the chart's own" .name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- if $problems }}
{{- fail (printf "\n\nkvorum: these values do not work:\n  - %s\n" (join "\n  - " $problems)) }}
{{- end }}
