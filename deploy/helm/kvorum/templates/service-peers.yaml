{{- if include "kvorum.peerAlias" . }}
{{- range $ordinal := until (int .Values.replicaCount) }}
{{- $pod := printf "%s-%d" (include "kvorum.fullname" $) $ordinal }}
---
# A fixed IP address at which the other nodes reach this voter (PEER_ALIAS).
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-peer
  {{- include "kvorum.metadata" (list $ "node") | nindent 2 }}
spec:
  publishNotReadyAddresses: true
  {{- with $.Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  {{- with $.Values.service.ipFamilies }}
  ipFamilies:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  ports:
    - name: grpc-peer
      port: 8001
      targetPort: grpc-peer
      appProtocol: tcp
  selector:
    {{- include "kvorum.nodeLabels" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
{{- end }}
{{- end }}
