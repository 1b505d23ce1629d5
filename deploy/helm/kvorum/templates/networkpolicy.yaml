{{- if .Values.networkPolicy.enabled }}
{{- $policy := .Values.networkPolicy }}
# Ingress and egress of the nodes. Kubelet probes are always allowed. Ports are numeric, because not
# every network plugin resolves named ports.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kvorum.fullname" . | quote }}
  {{- include "kvorum.metadata" (list . "node") | nindent 2 }}
spec:
  podSelector:
    {{- include "kvorum.everyNode" . | nindent 4 }}
  policyTypes:
    - Ingress
    {{- if $policy.egress.enabled }}
    - Egress
    {{- end }}
  ingress:
    # Peer traffic.
    - ports:
        - port: 8001
          protocol: TCP
      from:
        - podSelector:
            {{- include "kvorum.everyNode" . | nindent 12 }}
        {{- with $policy.grpc.from }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    # Clients, and Prometheus, which scrapes the same port.
    - ports:
        - port: 8081
          protocol: TCP
        {{- if .Values.etcd.enabled }}
        - port: 2379
          protocol: TCP
        {{- end }}
      {{- if $policy.http.from }}
      from:
        # The nodes and this release's Jobs.
        - podSelector:
            matchLabels:
              {{- include "kvorum.releaseLabels" . | nindent 14 }}
        {{- with $policy.http.from }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with $policy.metrics.from }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
  {{- if $policy.egress.enabled }}
  egress:
    {{- include "kvorum.egressDns" . | nindent 4 }}
    # The other nodes. Port 8081 is for commands that an operator runs in a pod.
    - ports:
        - port: 8001
          protocol: TCP
        - port: 8081
          protocol: TCP
      to:
        - podSelector:
            {{- include "kvorum.everyNode" . | nindent 12 }}
    {{- if include "kvorum.oidcData" . | fromYaml }}
    # The OIDC issuer. The API server's Service usually targets one of the first three ports.
    - ports:
        {{- $port := regexFind ":[0-9]+$" (urlParse (include "kvorum.oidcIssuer" .)).host | trimPrefix ":" }}
        {{- range list "443" "6443" "8443" $port | compact | uniq }}
        - port: {{ . }}
          protocol: TCP
        {{- end }}
      {{- with $policy.egress.oidcTo }}
      to:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- if or (include "kvorum.otlpEndpoint" .) $policy.egress.otlpTo }}
    # The trace collector.
    - ports:
        {{- range include "kvorum.otlpPorts" . | splitList " " }}
        - port: {{ . }}
          protocol: TCP
        {{- end }}
      {{- with $policy.egress.otlpTo }}
      to:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- with $policy.egress.extra }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
---
# The Jobs of this release accept no connections and connect only to the nodes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kvorum.fullname" . }}-jobs
  {{- include "kvorum.metadata" (list . "jobs") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "kvorum.releaseLabels" . | nindent 6 }}
    matchExpressions:
      - key: app.kubernetes.io/component
        operator: In
        values: [rollout, selftest, backup, auth, restore]
  policyTypes:
    - Ingress
    {{- if $policy.egress.enabled }}
    - Egress
    {{- end }}
  {{- if $policy.egress.enabled }}
  egress:
    {{- include "kvorum.egressDns" . | nindent 4 }}
    - ports:
        - port: 8081
          protocol: TCP
        - port: {{ include "kvorum.restorePort" . }}
          protocol: TCP
      to:
        - podSelector:
            {{- include "kvorum.everyNode" . | nindent 12 }}
    {{- with $policy.egress.extra }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
{{- if and .Values.backup.enabled .Values.backup.s3.bucket $policy.egress.enabled }}
---
{{ include "kvorum.objectStorePolicy" (list . "backup" "backup") }}
{{- end }}
---
# The port on which the nodes take part in a restore.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kvorum.fullname" . }}-restore
  {{- include "kvorum.metadata" (list . "restore") | nindent 2 }}
spec:
  podSelector:
    {{- include "kvorum.everyNode" . | nindent 4 }}
  policyTypes:
    - Ingress
  ingress:
    - ports:
        - port: {{ include "kvorum.restorePort" . }}
          protocol: TCP
      from:
        - podSelector:
            matchLabels:
              {{- include "kvorum.releaseLabels" . | nindent 14 }}
              {{- /* With the bootstrap values, the other hooks wait for them. */}}
              {{- if not (include "kvorum.hasBootstrap" .) }}
              app.kubernetes.io/component: restore
              {{- end }}
{{- /* A restore command can name any bucket, whatever the values say. */}}
{{- if $policy.egress.enabled }}
---
{{ include "kvorum.objectStorePolicy" (list . "restore" "restore-s3") }}
{{- end }}
{{- end }}

{{/* Takes (list $ "component" "name suffix"). */}}
{{- define "kvorum.objectStorePolicy" -}}
{{- $root := index . 0 -}}
# Allow connections to the object store.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kvorum.fullname" $root }}-{{ index . 2 }}
  {{- include "kvorum.metadata" (list $root (index . 1)) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "kvorum.releaseLabels" $root | nindent 6 }}
      app.kubernetes.io/component: {{ index . 1 }}
  policyTypes:
    - Egress
  egress:
    # Allow all ports: policies apply to the Service's target port, which the URL does not show.
    {{- with $root.Values.networkPolicy.egress.s3To }}
    - to:
        {{- toYaml . | nindent 8 }}
    {{- else }}
    - {}
    {{- end }}
{{- end }}

{{- define "kvorum.egressDns" -}}
# DNS to any address, because a node-local cache has no pod to select.
- ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
    # OpenShift's DNS pods listen on 5353, and policies apply to the Service's target port.
    - port: 5353
      protocol: UDP
    - port: 5353
      protocol: TCP
{{- end }}
