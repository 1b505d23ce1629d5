# DNS names of the pods, for peers and Prometheus. It includes pods that are not ready, because
# nodes must find each other before any of them can become ready.
{{ include "kvorum.headlessService" . }}

{{- define "kvorum.headlessService" -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvorum.headless" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "kvorum.labels" (list . "node") | nindent 4 }}
    kvorum/scrape: {{ include "kvorum.fullname" . | quote }}
  {{- with include "kvorum.annotations" (list . .Values.headlessService.annotations) }}{{ . | nindent 2 }}{{ end }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  {{- with .Values.service.ipFamilies }}
  ipFamilies:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  ports:
    # Not grpc, because with tls.peers a service mesh sees only TLS.
    - name: grpc-peer
      port: 8001
      targetPort: grpc-peer
      appProtocol: tcp
    - name: http
      port: 8081
      targetPort: http
      appProtocol: {{ include "kvorum.scheme" . }}
    {{- with include "kvorum.etcdPort" . }}{{ . | nindent 4 }}{{ end }}
  selector:
    {{- include "kvorum.nodeLabels" . | nindent 4 }}
{{- end }}
