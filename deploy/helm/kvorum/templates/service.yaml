# The client Service. Every ready pod serves reads and writes.
{{ include "kvorum.service" (dict "root" .) }}

{{- /* The client Service of the voters or the read replicas. Takes a dict: root, and optionally isReadReplica. */}}
{{- define "kvorum.service" -}}
{{- with .root -}}
{{- $type := empty $.isReadReplica | ternary .Values.service.type "ClusterIP" -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvorum.groupName" $ | quote }}
  {{- include "kvorum.metadata" (list . "node" .Values.service.annotations .Values.service.labels) | nindent 2 }}
spec:
  type: {{ $type }}
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  {{- with .Values.service.ipFamilies }}
  ipFamilies:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.service.trafficDistribution }}
  trafficDistribution: {{ . }}
  {{- end }}
  {{- if ne $type "ClusterIP" }}
  {{- with .Values.service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- end }}
  {{- if eq $type "LoadBalancer" }}
  {{- with .Values.service.loadBalancerClass }}
  loadBalancerClass: {{ . | quote }}
  {{- end }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  ports:
    - name: http
      port: {{ .Values.service.port }}
      targetPort: http
      appProtocol: {{ include "kvorum.scheme" . }}
      {{- if and (ne $type "ClusterIP") .Values.service.nodePort }}
      nodePort: {{ .Values.service.nodePort }}
      {{- end }}
    {{- with include "kvorum.etcdPort" . }}{{ . | nindent 4 }}{{ end }}
  selector:
    {{- include "kvorum.nodeLabels" . | nindent 4 }}
{{- end }}
{{- end }}
