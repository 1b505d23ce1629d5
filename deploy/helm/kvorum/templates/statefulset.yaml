{{ include "kvorum.statefulSet" (dict "root" .) }}

{{- /* The StatefulSet of the voters or the read replicas. Takes a dict: root, and optionally isReadReplica. */}}
{{- define "kvorum.statefulSet" -}}
{{- with .root -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "kvorum.groupName" $ | quote }}
  {{- $facts := dict }}
  {{- if not $.isReadReplica }}
  {{- /* Later upgrades read this annotation. */}}
  {{- $facts = dict "kvorum/members" (include "kvorum.memberPattern" .) }}
  {{- end }}
  {{- include "kvorum.metadata" (list . "node" $facts) | nindent 2 }}
spec:
  serviceName: {{ include "kvorum.headless" . }}
  replicas: {{ if $.isReadReplica }}{{ .Values.readReplicas }}{{ else }}{{ .Values.replicaCount }}{{ end }}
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
    {{- if $.isReadReplica }}
    {{- /*
    Read replica PVCs can be deleted: removing a replica needs a quorum, which has all data. For quorum
    loss, see docs/how-to/restore.md.
    */}}
    whenDeleted: Delete
    whenScaled: Delete
    {{- else }}
    {{- toYaml .Values.persistence.retentionPolicy | nindent 4 }}
    {{- end }}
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
        {{- include "kvorum.podAnnotations" (list .Values.podAnnotations) | nindent 8 }}
    spec:
      serviceAccountName: {{ include "kvorum.serviceAccountName" . | quote }}
      {{- include "kvorum.podBasics" . | nindent 6 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      {{- with .Values.schedulerName }}
      schedulerName: {{ . | quote }}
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
            {{- include "kvorum.nodeVariables" . | nindent 12 }}
            {{- if $.isReadReplica }}
            - name: READ_REPLICA
              value: "true"
            {{- end }}
          envFrom:
            {{- include "kvorum.nodeEnvFrom" . | nindent 12 }}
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
            {{- include "kvorum.nodeMounts" . | nindent 12 }}
        {{- with .Values.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        {{- include "kvorum.nodeVolumes" . | nindent 8 }}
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
        storageClassName: {{ eq . "-" | ternary "" . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
  {{- end }}
{{- end }}
{{- end }}
