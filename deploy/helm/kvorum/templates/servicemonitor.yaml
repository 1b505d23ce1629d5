{{- with .Values.monitoring.serviceMonitor }}
{{- if .enabled }}
# Scrape through the headless Service, so that pods that are not ready are included.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ print (include "kvorum.fullname" $) (include "kvorum.fromNamespace" (list $ .namespace)) | quote }}
  {{- include "kvorum.metadata" (list $ "monitoring" .annotations .labels .namespace) | nindent 2 }}
spec:
  # Give each cluster its own `job` label.
  jobLabel: kvorum/scrape
  namespaceSelector:
    matchNames: [{{ $.Release.Namespace | quote }}]
  selector:
    # Not app.kubernetes.io/instance, which Argo CD may set to the name of its application.
    matchLabels:
      kvorum/scrape: {{ include "kvorum.fullname" $ | quote }}
  endpoints:
    - port: http
      path: /metrics
      {{- if eq (include "kvorum.scheme" $) "https" }}
      scheme: https
      tlsConfig:
        # Pods are scraped by IP address, which is not in the certificate.
        serverName: {{ include "kvorum.fullname" $ }}.{{ $.Release.Namespace }}.svc
        {{- if not $.Values.tls.publicAuthority }}
        ca:
          secret:
            name: {{ include "kvorum.certificateSecret" $ | quote }}
            key: ca.crt
        {{- end }}
      {{- end }}
      {{- if $.Values.auth.enabled }}
      basicAuth:
        username:
          name: {{ include "kvorum.fullname" $ }}-scrape
          key: username
        password:
          name: {{ include "kvorum.usersSecret" $ | quote }}
          key: prometheus
      {{- end }}
      interval: {{ .interval }}
      scrapeTimeout: {{ include "kvorum.scrapeTimeout" $ }}
      relabelings:
        # Use the pod name instead of its IP address, so that series continue when a pod moves.
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
        {{- with .relabelings }}
        {{- include "kvorum.filledIn" (list . (dict "action" "replace")) | nindent 8 }}
        {{- end }}
      {{- with .metricRelabelings }}
      metricRelabelings:
        {{- include "kvorum.filledIn" (list . (dict "action" "replace")) | nindent 8 }}
      {{- end }}
{{- if $.Values.auth.enabled }}
---
# A ServiceMonitor also reads the user name from a Secret.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "kvorum.fullname" $ }}-scrape
  {{- include "kvorum.metadata" (list $ "monitoring") | nindent 2 }}
type: Opaque
data:
  username: {{ b64enc "prometheus" }}
{{- end }}
{{- end }}
{{- end }}
