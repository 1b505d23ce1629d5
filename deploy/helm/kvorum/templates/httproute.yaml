{{- if .Values.httpRoute.enabled }}
{{- $backends := list (dict "group" "" "kind" "Service" "name" (include "kvorum.fullname" .) "port" .Values.service.port "weight" 1) }}
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ include "kvorum.fullname" . | quote }}
  {{- include "kvorum.metadata" (list . "node" .Values.httpRoute.annotations) | nindent 2 }}
spec:
  parentRefs:
    {{- include "kvorum.filledIn" (list .Values.httpRoute.parentRefs (dict "group" "gateway.networking.k8s.io" "kind" "Gateway")) | nindent 4 }}
  {{- with .Values.httpRoute.hostnames }}
  hostnames:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    # Long-running requests: watches, snapshot downloads, and waits for locks and elections.
    - matches:
        - path:
            type: Exact
            value: /watch
        - path:
            type: Exact
            value: /snapshot
        - path:
            type: PathPrefix
            value: /locks
        - path:
            type: PathPrefix
            value: /elections
      {{- if .Values.httpRoute.disableTimeouts }}
      timeouts:
        request: 0s
      {{- end }}
      backendRefs:
        {{- toYaml $backends | nindent 8 }}
    - matches:
        - path:
            type: PathPrefix
            value: /
      backendRefs:
        {{- toYaml $backends | nindent 8 }}
{{- end }}
