{{/* Fragments shared by all pods: nodes, Jobs and the test. */}}

{{/*
Common pod spec fields: no API token, pull secrets, security context, runtime class and DNS.
*/}}
{{- define "kvorum.podBasics" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml (uniq .) | nindent 2 }}
{{- end }}
{{- $security := .Values.podSecurityContext | default dict }}
{{- if .Values.openshift }}
{{- $security = omit $security "runAsUser" "runAsGroup" "fsGroup" }}
{{- end }}
{{- with $security }}
securityContext:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.runtimeClassName }}
runtimeClassName: {{ . | quote }}
{{- end }}
{{- with .Values.dnsPolicy }}
dnsPolicy: {{ . }}
{{- end }}
{{- with .Values.dnsConfig }}
dnsConfig:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.hostAliases }}
{{- /* Server-side apply accepts only one entry for each address. */}}
{{- $names := dict }}
{{- $addresses := list }}
{{- range . }}
{{- $addresses = append $addresses .ip }}
{{- $_ := set $names .ip (concat (get $names .ip | default list) (.hostnames | default list)) }}
{{- end }}
hostAliases:
  {{- range uniq $addresses }}
  - ip: {{ quote . }}
    hostnames: {{ get $names . | toJson }}
  {{- end }}
{{- end }}
{{- end -}}

{{/* Pod spec fields for scheduling. */}}
{{- define "kvorum.placement" -}}
{{- with .Values.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* Common container fields: the image and the security context. */}}
{{- define "kvorum.containerBasics" -}}
image: {{ include "kvorum.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- with .Values.securityContext }}
securityContext:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/*
The startup probe. Each failed probe emits a warning event, so it waits inside the container until
the node has loaded its data and listens. It is retried every minute (or timeoutSeconds, if longer),
for periodSeconds × failureThreshold in total.
*/}}
{{- define "kvorum.startupProbe" -}}
{{- $seconds := mul .periodSeconds .failureThreshold }}
{{- $wait := min $seconds (max 60 .timeoutSeconds) -}}
exec:
  command: [bash, -c, "until (: >/dev/tcp/localhost/8081) 2>/dev/null; do sleep 0.1; done"]
{{ toYaml (omit . "timeoutSeconds" "failureThreshold") }}
timeoutSeconds: {{ $wait }}
failureThreshold: {{ div (add $seconds $wait -1) $wait }}
{{- end -}}

{{/*
An HTTP GET probe. Takes (list "/path" timings $). It uses HTTPS whenever TLS is enabled, so that
`kvorum_client_connections_total{tls="no"}` counts only real clients.
*/}}
{{- define "kvorum.probe" -}}
httpGet:
  path: {{ index . 0 }}
  port: http
  {{- if ne (include "kvorum.tlsMode" (index . 2)) "off" }}
  scheme: HTTPS
  {{- end }}
{{ toYaml (index . 1) }}
{{- end -}}

{{/* The nodes' topologySpreadConstraints, one for each enabled topology key. */}}
{{- define "kvorum.topologySpread" -}}
{{- $root := . -}}
{{- range $key, $spread := dict "topology.kubernetes.io/zone" .Values.topologySpread.zone "kubernetes.io/hostname" .Values.topologySpread.host }}
{{- if $spread.enabled }}
- topologyKey: {{ $key }}
  maxSkew: {{ $spread.maxSkew }}
  whenUnsatisfiable: {{ $spread.whenUnsatisfiable }}
  # Do not count tainted hosts (control plane, cordoned, down) as empty domains.
  nodeTaintsPolicy: Honor
  labelSelector:
    matchLabels:
      {{- include "kvorum.nodeLabels" $root | nindent 6 }}
{{- end }}
{{- end }}
{{- end -}}

{{/*
The spec of a pod that runs one kvorum command. Takes a dict: root, name (of the
container), args, resources, and optionally endpoint (default: the client Service),
user (default: jobs), precedesRelease (its Secrets may not exist yet), restartPolicy,
serviceAccountName, env, envFrom, volumes and volumeMounts.
*/}}
{{- define "kvorum.commandPod" -}}
{{- $root := .root -}}
{{- $login := list $root (.user | default "jobs") -}}
{{- $trust := include "kvorum.trustEnv" $root -}}
{{- $hasCertificate := include "kvorum.jobsHaveCertificate" $root -}}
restartPolicy: {{ .restartPolicy | default "Never" }}
{{- with .serviceAccountName }}
serviceAccountName: {{ . | quote }}
{{- end }}
{{ include "kvorum.podBasics" $root }}
{{- with include "kvorum.placement" $root | trim }}{{ . | nindent 0 }}{{ end }}
containers:
  - name: {{ .name }}
    {{- include "kvorum.containerBasics" $root | nindent 4 }}
    args:
      {{- toYaml .args | nindent 6 }}
    env:
      {{- include "kvorum.uniqueVariables" (include "kvorum.commandVariables" . | fromYamlArray) | nindent 6 }}
    {{- with .envFrom }}
    envFrom:
      {{- toYaml . | nindent 6 }}
    {{- end }}
    {{- with .resources }}
    resources:
      {{- toYaml . | nindent 6 }}
    {{- end }}
    {{- with .probePort }}
    ports:
      - name: probes
        containerPort: {{ . }}
    startupProbe:
      httpGet: {path: /livez, port: probes}
      periodSeconds: 2
      failureThreshold: 150
    livenessProbe:
      httpGet: {path: /livez, port: probes}
      periodSeconds: 30
      timeoutSeconds: 10
      failureThreshold: 10
    readinessProbe:
      httpGet: {path: /readyz, port: probes}
      periodSeconds: 5
      timeoutSeconds: 5
    {{- end }}
    volumeMounts:
      - name: tmp
        mountPath: /tmp
      {{- if $trust }}
      - name: authority
        mountPath: {{ include "kvorum.tlsDirectory" $root }}
        readOnly: true
      {{- end }}
      {{- if $hasCertificate }}
      - name: client-tls
        mountPath: {{ include "kvorum.clientTlsDirectory" $root }}
        readOnly: true
      {{- end }}
      {{- if $root.Values.auth.enabled }}
      - name: users
        mountPath: {{ include "kvorum.usersDirectory" $root }}
        readOnly: true
      {{- end }}
      {{- with .volumeMounts }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
volumes:
  - name: tmp
    emptyDir:
      sizeLimit: 64Mi
  {{- if $trust }}
  - {{ include "kvorum.authorityVolume" (list $root .precedesRelease) | nindent 4 | trim }}
  {{- end }}
  {{- if $hasCertificate }}
  - {{ include "kvorum.clientTlsVolume" (list $root "tls.crt" "tls.key") | nindent 4 | trim }}
  {{- end }}
  {{- if $root.Values.auth.enabled }}
  - {{ include "kvorum.jobsVolume" (append $login .precedesRelease) | nindent 4 | trim }}
  {{- end }}
  {{- with .volumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}

{{- define "kvorum.jobsHaveCertificate" -}}
{{- if and .Values.tls.clientSecret (eq (include "kvorum.scheme" .) "https") }}true{{ end -}}
{{- end -}}

{{/* The variables of kvorum.commandPod, as a YAML list. Takes the same dict. */}}
{{- define "kvorum.commandVariables" -}}
{{- $root := .root -}}
- name: KVORUM_ENDPOINT
  value: {{ .endpoint | default (include "kvorum.endpoint" $root) | quote }}
{{- with include "kvorum.trustEnv" $root }}{{ . | nindent 0 }}{{ end }}
{{- if include "kvorum.jobsHaveCertificate" $root }}
- name: KVORUM_CERT
  value: {{ include "kvorum.clientTlsDirectory" $root }}/tls.crt
- name: KVORUM_KEY
  value: {{ include "kvorum.clientTlsDirectory" $root }}/tls.key
{{- end }}
{{- with include "kvorum.jobsEnv" (list $root (.user | default "jobs")) }}{{ . | nindent 0 }}{{ end }}
{{- with .env }}
{{- toYaml . | nindent 0 }}
{{- end }}
{{- end -}}

{{/*
A list of variables with one entry for each name, as server-side apply requires. The last value
wins, as it does in Kubernetes. The order is kept, because a value can refer to earlier ones.
*/}}
{{- define "kvorum.uniqueVariables" -}}
{{- $last := dict -}}
{{- range . }}{{ $_ := set $last .name . }}{{ end -}}
{{- $kept := list -}}
{{- range . }}{{ if deepEqual . (get $last .name) }}{{ $kept = append $kept . }}{{ end }}{{ end -}}
{{- toYaml (uniq $kept) -}}
{{- end -}}

{{/*
The chart's options for a command, except those that extraArgs sets, because kvorum rejects an
option with two values. Takes a list: the options, each followed by its value, and extraArgs.
*/}}
{{- define "kvorum.optionsUnlessGiven" -}}
{{- $given := list }}
{{- range last . }}
{{- $given = append $given (toString . | splitList "=" | first) }}
{{- end }}
{{- $options := list }}
{{- range chunk 2 (first .) }}
{{- if not (has (first .) $given) }}{{ $options = concat $options . }}{{ end }}
{{- end }}
{{- toJson $options }}
{{- end -}}
