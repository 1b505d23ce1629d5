apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "kvorum.fullname" . }}
  {{- /* Later upgrades read this annotation. */}}
  {{- $facts := dict "kvorum/members" (include "kvorum.memberPattern" .) }}
  {{- include "kvorum.metadata" (list . "node" $facts) | nindent 2 }}
spec:
  serviceName: {{ include "kvorum.headless" . }}
  replicas: {{ .Values.replicaCount }}
  # Start all pods together. A node is ready only with a quorum, so an ordered start would deadlock.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.minReadySeconds }}
  revisionHistoryLimit: {{ .Values.revisionHistoryLimit }}
  updateStrategy:
    {{- /*
    Kubernetes rejects a partition with OnDelete, and Helm would merge in the default one.
    */}}
    {{- if eq .Values.updateStrategy.type "OnDelete" }}
    type: OnDelete
    {{- else }}
    {{- toYaml .Values.updateStrategy | nindent 4 }}
    {{- end }}
  {{- if .Values.persistence.enabled }}
  persistentVolumeClaimRetentionPolicy:
    {{- toYaml .Values.persistence.retentionPolicy | nindent 4 }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "kvorum.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- with merge (dict) (.Values.podLabels | default dict) (.Values.commonLabels | default dict) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- include "kvorum.nodeLabels" . | nindent 8 }}
      annotations:
        # A changed setting restarts the pods, one at a time.
        checksum/config: {{ include "kvorum.configData" . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "kvorum.serviceAccountName" . }}
      {{- include "kvorum.podBasics" . | nindent 6 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.schedulerName }}
      schedulerName: {{ . }}
      {{- end }}
      {{- with include "kvorum.placement" . | trim }}{{ . | nindent 6 }}{{ end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- $spread := include "kvorum.topologySpread" . }}
      {{- if or (trim $spread) .Values.topologySpread.extra }}
      topologySpreadConstraints:
        {{- if trim $spread }}
        {{- $spread | trim | nindent 8 }}
        {{- end }}
        {{- with .Values.topologySpread.extra }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with .Values.initContainers }}
      initContainers:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: kvorum
          {{- include "kvorum.containerBasics" . | nindent 10 }}
          args: [serve]
          env:
            {{- include "kvorum.uniqueVariables" (include "kvorum.nodeVariables" . | fromYamlArray) | nindent 12 }}
          envFrom:
            - configMapRef:
                name: {{ include "kvorum.fullname" . }}
            {{- with .Values.existingSecret }}
            - secretRef:
                name: {{ . }}
            {{- end }}
            {{- with .Values.extraEnvFrom }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - name: http
              containerPort: 8081
            - name: grpc-peer
              containerPort: 8001
            {{- if .Values.etcd.enabled }}
            - name: etcd
              containerPort: 2379
            {{- end }}
          startupProbe:
            {{- include "kvorum.startupProbe" .Values.probes.startup | nindent 12 }}
          livenessProbe:
            {{- include "kvorum.probe" (list "/livez" .Values.probes.liveness .) | nindent 12 }}
          readinessProbe:
            {{- /* The first probe arrives just after startup, so it waits for an election. */}}
            {{- $waitMs := sub (mul .Values.probes.readiness.timeoutSeconds 1000) 500 }}
            {{- include "kvorum.probe" (list (printf "/readyz?startWaitMs=%d" $waitMs) .Values.probes.readiness .) | nindent 12 }}
          lifecycle:
            preStop:
              exec:
                # Keep serving until proxies have stopped sending new connections. SIGTERM follows.
                command: [sleep, {{ .Values.preStopSeconds | toString | quote }}]
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/kvorum
            - name: tmp
              mountPath: /tmp
            - name: kvorum-desired
              mountPath: /etc/kvorum/desired
              readOnly: true
            {{- if or .Values.certificates.enabled (ne .Values.tls.mode "off") }}
            - name: tls
              mountPath: {{ include "kvorum.tlsDirectory" . }}
              readOnly: true
            {{- end }}
            {{- if .Values.tls.clientSecret }}
            - name: client-tls
              mountPath: {{ include "kvorum.clientTlsDirectory" . }}
              readOnly: true
            {{- end }}
            {{- if .Values.auth.enabled }}
            - name: users
              mountPath: {{ include "kvorum.usersDirectory" . }}
              readOnly: true
            {{- end }}
            {{- if include "kvorum.usesApiServer" . }}
            - name: oidc
              mountPath: /etc/kvorum/oidc
              readOnly: true
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .Values.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        - name: tmp
          emptyDir:
            sizeLimit: 64Mi
        - name: kvorum-desired
          configMap:
            name: {{ include "kvorum.desiredName" . }}
        {{- if not .Values.persistence.enabled }}
        - name: data
          emptyDir:
            sizeLimit: {{ .Values.persistence.size }}
        {{- end }}
        {{- if or .Values.certificates.enabled (ne .Values.tls.mode "off") }}
        - name: tls
          secret:
            secretName: {{ include "kvorum.certificateSecret" . }}
            defaultMode: 0440
        {{- end }}
        {{- if .Values.tls.clientSecret }}
        - {{ include "kvorum.clientTlsVolume" (list . "ca.crt") | nindent 10 | trim }}
        {{- end }}
        {{- if .Values.auth.enabled }}
        - name: users
          secret:
            secretName: {{ include "kvorum.usersSecret" . }}
            defaultMode: 0440
        {{- end }}
        {{- if include "kvorum.usesApiServer" . }}
        - {{ include "kvorum.oidcVolume" . | nindent 10 | trim }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if .Values.persistence.enabled }}
  # Immutable after installation, so this must not change between chart versions.
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          {{- with .Values.persistence.labels }}
          {{- toYaml . | nindent 10 }}
          {{- end }}
          {{- include "kvorum.nodeLabels" . | nindent 10 }}
        {{- with .Values.persistence.annotations }}
        annotations:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes:
          {{- toYaml .Values.persistence.accessModes | nindent 10 }}
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
  {{- end }}

{{- /* The variables of a node, as a YAML list. */}}
{{- define "kvorum.nodeVariables" -}}
- name: POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
- name: POD_NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
- name: NODE_NAME
  valueFrom:
    fieldRef:
      fieldPath: spec.nodeName
- name: SELF_ID
  value: $(POD_NAME)
- name: SELF_ADDRESS
  value: $(POD_NAME).{{ include "kvorum.headless" . }}.$(POD_NAMESPACE).svc.{{ .Values.clusterDomain }}:8001
{{- if kindIs "invalid" (index (.Values.config | default dict) "SELF_MACHINE") }}
- name: SELF_MACHINE
  value: $(NODE_NAME)
{{- end }}
{{- if kindIs "invalid" (index (.Values.config | default dict) "SELF_ZONE") }}
{{- /* Kubernetes 1.35 and newer copy this label from the machine. Otherwise it is empty. */}}
- name: SELF_ZONE
  valueFrom:
    fieldRef:
      fieldPath: metadata.labels['topology.kubernetes.io/zone']
{{- end }}
- name: RESTORE_REQUEST_FILE
  value: /etc/kvorum/desired/restore
- name: OTEL_RESOURCE_ATTRIBUTES
  value: {{ include "kvorum.resourceAttributes" . | quote }}
{{- $url := index (.Values.config | default dict) "REST_URL" }}
{{- if not (kindIs "invalid" $url) }}
- name: REST_URL
  value: {{ $url | quote }}
{{- end }}
{{- if eq (include "kvorum.scheme" .) "https" }}
{{- /* For commands that an operator runs in the pod. */}}
- name: KVORUM_ENDPOINT
  value: https://localhost:8081
{{- with include "kvorum.trustEnv" . }}{{ . | nindent 0 }}{{ end }}
{{- end }}
{{- with .Values.extraEnv }}
{{- toYaml . | nindent 0 }}
{{- end }}
{{- end }}
