# All features enabled, with backups to an object store.
commonLabels:
  team: storage
commonAnnotations:
  example.com/owner: storage
clusterDomain: k8s.example
image:
  repository: registry.example/data/kvorum
  digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
imagePullSecrets:
  - name: registry
replicaCount: 5
config:
  QUOTA_BYTES: 4294967296
  BROADCAST_TIME_MS: 150
  MIN_ELECTION_TIMEOUT_MS: "1000"
  MAX_ELECTION_TIMEOUT_MS: 1500
  LOG_LEVEL: debug
  OTEL_EXPORTER_OTLP_ENDPOINT: http://otel-collector.observability:4317
  OTEL_TRACES_SAMPLER_ARG: 0.05
  OTEL_RESOURCE_ATTRIBUTES: deployment.environment.name=production
existingSecret: kvorum-settings
extraEnv:
  - name: TZ
    value: UTC
extraEnvFrom:
  - configMapRef:
      name: more-settings
      optional: true
persistence:
  storageClass: fast
  accessModes: [ReadWriteOncePod]
  size: 40Gi
  annotations:
    example.com/snapshots: "no"
  labels:
    tier: data
resources:
  requests:
    cpu: "1"
    memory: 6Gi
  limits:
    memory: 11Gi
podAnnotations:
  example.com/sidecar: "false"
podLabels:
  network: data
serviceAccount:
  annotations:
    example.com/role: kvorum
updateStrategy:
  rollingUpdate:
    partition: 1
topologySpread:
  extra:
    - topologyKey: example.com/rack
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          app.kubernetes.io/name: kvorum
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 1
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kvorum
nodeSelector:
  kubernetes.io/os: linux
tolerations:
  - key: data
    operator: Exists
    effect: NoSchedule
priorityClassName: important
schedulerName: default-scheduler
runtimeClassName: gvisor
dnsPolicy: ClusterFirst
dnsConfig:
  options:
    - name: ndots
      value: "3"
hostAliases:
  - ip: 10.0.0.7
    hostnames: [minio.example]
ttlSecondsAfterFinished: 86400
initContainers:
  - name: wait-for-authorities
    image: registry.example/tools:1
    command: [test, -s, /etc/authorities/ca.crt]
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop: [ALL]
extraContainers:
  - name: watcher
    image: registry.example/watcher:1
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop: [ALL]
extraVolumes:
  - name: authorities
    configMap:
      name: authorities
extraVolumeMounts:
  - name: authorities
    mountPath: /etc/authorities
    readOnly: true
exposeWithoutTls: true
service:
  type: LoadBalancer
  port: 80
  nodePort: 30081
  annotations:
    example.com/internal: "true"
  labels:
    exposed: "yes"
  externalTrafficPolicy: Local
  loadBalancerClass: example.com/lb
  loadBalancerSourceRanges: [10.0.0.0/8]
  ipFamilyPolicy: PreferDualStack
  ipFamilies: [IPv4, IPv6]
networkPolicy:
  http:
    from:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: ingress
  metrics:
    from:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: monitoring
  egress:
    otlpTo:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: observability
    s3To:
      - ipBlock:
          cidr: 10.20.0.0/16
    extra:
      - ports:
          - port: 9999
            protocol: TCP
ingress:
  enabled: true
  className: nginx
  annotations:
    nginx.ingress.kubernetes.io/proxy-buffering: "off"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "3600"
    nginx.ingress.kubernetes.io/proxy-body-size: 16m
  hosts: [kvorum.example]
  tls:
    - secretName: kvorum-example
      hosts: [kvorum.example]
httpRoute:
  enabled: true
  parentRefs:
    - name: gateway
      namespace: gateways
      sectionName: https
  hostnames: [kvorum.example]
monitoring:
  serviceMonitor:
    enabled: true
    labels:
      release: prometheus
    relabelings:
      - targetLabel: cluster
        replacement: production
    metricRelabelings:
      - action: drop
        sourceLabels: [__name__]
        regex: python_.*
  rules:
    enabled: true
    labels:
      release: prometheus
    runbookBaseUrl: https://runbooks.example/kvorum/
  dashboards:
    enabled: true
    namespace: monitoring
    annotations:
      grafana_folder: kvorum
certificates:
  enabled: true
  issuerRef:
    kind: ClusterIssuer
    name: internal
  extraDnsNames: [kvorum.example]
backup:
  enabled: true
  timeZone: Europe/Berlin
  extraArgs: [--no-read-back]
  resources:
    limits:
      memory: 5Gi
  extraEnv:
    - name: SSL_CERT_FILE
      value: /etc/authorities/ca.crt
  extraVolumes:
    - name: authorities
      configMap:
        name: authorities
  extraVolumeMounts:
    - name: authorities
      mountPath: /etc/authorities
      readOnly: true
  s3:
    bucket: backups
    prefix: kvorum/production
    region: eu-central-1
    endpoint: https://minio.example:9000
    existingSecret: kvorum-backup
