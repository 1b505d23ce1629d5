{{- $args := include "kvorum.secretsArguments" . | fromYamlArray }}
{{- $names := list }}
{{- if has "--users" $args }}{{ $names = append $names (include "kvorum.usersSecret" .) }}{{ end }}
{{- if has "--tls" $args }}{{ $names = append $names (include "kvorum.certificateSecret" .) }}{{ end }}
{{- /* Helm owns these Secrets if chart 0.14.0 or older installed the release. Helm 3 cannot roll back from a revision that lacks them. */}}
{{- range $name := $names }}
{{- $kept := lookup "v1" "Secret" $.Release.Namespace $name }}
{{- if eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $kept) $.Release.Name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name | quote }}
  {{- include "kvorum.metadata" (list $ "node" (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
type: {{ $kept.type }}
data:
  {{- toYaml $kept.data | nindent 2 }}
---
{{- end }}
{{- end }}
{{- if $args }}
{{- if has "--peers" $args }}{{ $names = append $names (include "kvorum.peersSecret" .) }}{{ end }}
{{- /* The Secrets outlive the release, so they lack the labels by which Argo CD would prune them. */}}
{{- $labels := dict "app.kubernetes.io/name" (include "kvorum.name" .) "app.kubernetes.io/component" "node" }}
{{- range $key, $value := merge $labels (omit (.Values.commonLabels | default dict) "argocd.argoproj.io/instance") }}
{{- $args = concat $args (list "--label" (printf "%s=%s" $key $value)) }}
{{- end }}
{{- $name := printf "%s-secrets" (include "kvorum.fullname" .) }}
{{- $events := "pre-install,pre-upgrade" }}
{{- $hook := dict "helm.sh/hook" $events "helm.sh/hook-weight" "-20" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
# The account of the hook that generates the missing Secrets. It reads only those, and changes none.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  {{- include "kvorum.metadata" (list . "secrets" $hook) | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  {{- include "kvorum.metadata" (list . "secrets" $hook) | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: {{ toJson $names }}
    verbs: [get]
  # Kubernetes cannot restrict this verb to names.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  {{- include "kvorum.metadata" (list . "secrets" $hook) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ .Release.Namespace | quote }}
{{- if .Values.networkPolicy.enabled }}
---
# Lets the hook reach the API server, whose address and target port differ between clusters.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  {{- include "kvorum.metadata" (list . "secrets" $hook) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "kvorum.releaseLabels" . | nindent 6 }}
      app.kubernetes.io/component: secrets
  policyTypes:
    - Ingress
    - Egress
  egress:
    - {}
{{- end }}
---
{{- $container := merge (include "kvorum.containerBasics" . | fromYaml) (dict
  "name" "secrets"
  "args" (concat (list "rollout" "secrets") $args)
  "resources" (.Values.rollout.resources | default dict)) }}
{{- $spec := print (include "kvorum.podBasics" .) (include "kvorum.placement" .) | fromYaml }}
{{- $_ := set $spec "automountServiceAccountToken" true }}
{{- /* Kubernetes gives the other pods the pull secrets of their account, unless they name some. */}}
{{- with include "kvorum.pullSecrets" . | fromYamlArray }}
{{- $_ := set $spec "imagePullSecrets" . }}
{{- end }}
{{- $spec = merge $spec (dict "restartPolicy" "Never" "serviceAccountName" $name "containers" (list $container)) }}
{{- include "kvorum.hookJob" (dict "root" . "name" "secrets" "component" "secrets"
  "hook" $events "weight" -10 "timeoutSeconds" 260 "backoffLimit" 3 "spec" $spec) }}
{{- end }}

{{/* The arguments of `kvorum rollout secrets` that name the Secrets, as a YAML list. Empty if the chart generates none. */}}
{{- define "kvorum.secretsArguments" -}}
{{- $args := list -}}
{{- if and .Values.auth.enabled (not .Values.auth.existingSecret) -}}
{{- $args = concat $args (list "--users" (include "kvorum.usersSecret" .)) -}}
{{- end -}}
{{- if ne (include "kvorum.peerStage" .) "off" -}}
{{- $args = concat $args (list "--peers" (include "kvorum.peersSecret" .)) -}}
{{- end -}}
{{- if eq (include "kvorum.certificateSource" .) "generated" -}}
{{- $args = concat $args (list "--tls" (include "kvorum.certificateSecret" .)) -}}
{{- range concat (include "kvorum.certificateNames" . | fromYamlArray) (list "127.0.0.1" "::1") -}}
{{- $args = concat $args (list "--host" .) -}}
{{- end -}}
{{- end -}}
{{- toYaml $args -}}
{{- end -}}
