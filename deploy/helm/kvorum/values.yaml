# Default values of the kvorum chart. Comments that start with "# --" generate the table in
# README.md.

# Names ------------------------------------------------------------------------------------------

# -- Override the chart name in resource names.
nameOverride: ""
# -- Override the full resource name. Names longer than 45 characters are truncated and get a hash
# suffix.
fullnameOverride: ""
# -- Labels for all resources and pods. Changing them restarts the pods.
commonLabels: {}
# -- Annotations for all resources except pods (see podAnnotations).
commonAnnotations: {}
# -- DNS domain of the Kubernetes cluster. It is part of the member addresses, so it cannot be
# changed after installation.
clusterDomain: cluster.local

# Image ------------------------------------------------------------------------------------------

image:
  # -- Image repository. A published chart names the image that was pushed with it.
  repository: kvorum
  # -- Image tag. Defaults to the chart's appVersion.
  tag: ""
  # -- Image digest (sha256:…). Takes precedence over the tag.
  digest: ""
  # -- Image pull policy: IfNotPresent, Always or Never.
  pullPolicy: IfNotPresent
# -- Pull secrets for a private registry, as `[{name: …}]`. Empty uses those of the service account. With Argo CD
# or `helm template`, list them here, because the chart cannot read the account for its first hook.
imagePullSecrets: []

# Cluster ----------------------------------------------------------------------------------------

# -- Number of voting nodes. Use an odd number: 3 tolerate one failure, and 5 tolerate two. To
# scale, change it with `helm upgrade`, which adds members, or removes them before their pods stop.
# The other pods are not restarted.
replicaCount: 3
# -- Number of read replicas: non-voting nodes that hold all data and serve reads and watches. Their
# Service has the name of the client Service plus `-read`.
readReplicas: 0
# -- Allow an even number of nodes, which tolerates no more failures than one node fewer.
allowEvenReplicas: false

# -- Node settings, by the names that `kvorum variables` lists. The chart sets SELF_ID,
# SELF_ADDRESS, OTHER_NODES, REST_ADDRESS, LISTEN_ADDRESS, DATA_DIR, READ_REPLICA and RESTORE_*. A change
# restarts the pods one at a time, with the leader last.
config: {}
  # QUOTA_BYTES: 2147483648
  # HISTORY_REVISIONS_MAX: 100000
  # LOG_LEVEL: info
  # OTEL_EXPORTER_OTLP_ENDPOINT: http://otel-collector.observability:4317
  # REST_URL: https://$(POD_NAME).kv.example/
# -- Name of a Secret with confidential node settings, which override config. After changing the
# Secret, run `kubectl rollout restart`.
existingSecret: ""
# -- Extra environment variables for the nodes.
extraEnv: []
# -- Extra envFrom sources for the nodes.
extraEnvFrom: []
# -- Listen address of the nodes: 0.0.0.0 or [::]. Both accept IPv4 and IPv6.
bindAddress: 0.0.0.0
# -- The port on which the nodes take part in a restore. The default is 8002 or, if that number
# appears in extraContainers or initContainers, the first one from 18002 that does not. Changing it
# restarts no pod.
restorePort: null

# Disk -------------------------------------------------------------------------------------------

persistence:
  # -- Give each node a persistent volume. Disable this only for tests: a node then loses its data
  # with its pod, and all data is lost if a majority of the pods is lost at once.
  enabled: true
  # -- Storage class. Empty uses the cluster's default, and "-" binds to volumes without a class. The
  # volume's fsync latency determines write latency.
  storageClass: ""
  # -- Access modes of the PVCs. ReadWriteOncePod is stricter, if the driver supports it.
  accessModes: [ReadWriteOnce]
  # -- Volume size: at least 6.3 × QUOTA_BYTES (2 GiB) + 6 × HISTORY_BYTES_MAX (64 MiB) + 256 MiB.
  # It cannot be changed by a
  # plain upgrade. If you try, the error explains how to expand the volumes.
  size: 20Gi
  # -- Annotations for the PVCs. Immutable after installation.
  annotations: {}
  # -- Labels for the PVCs. Immutable after installation.
  labels: {}
  # -- Whether to Retain or Delete the PVCs when the StatefulSet is deleted or scaled down.
  retentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain

# Pods -------------------------------------------------------------------------------------------

# -- Resources of each node. A node can use most of one core. Do not set a CPU limit: throttling
# delays heartbeats and causes elections. Set the memory limit to 2.5 × (1.05 × QUOTA_BYTES +
# HISTORY_BYTES_MAX) + 512 MiB, because a node holds a second copy of the store while it loads a snapshot. Set the memory
# request to `kvorum_store_bytes`. The default fits a few hundred thousand small keys.
resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 6Gi
# -- Annotations for the kvorum pods. All pods of the chart also opt out of the OpenTelemetry
# Operator's Python injection.
podAnnotations: {}
# -- Labels for the kvorum pods.
podLabels: {}
# -- Annotations for the hook, backup and test pods.
jobPodAnnotations: {}
# -- Labels for the hook, backup and test pods. If a service mesh injects sidecars that never exit,
# exclude these pods (for example, `sidecar.istio.io/inject: "false"`), or `helm upgrade` hangs.
jobPodLabels: {}
# -- Omit runAsUser, runAsGroup and fsGroup from podSecurityContext, so that OpenShift can assign
# IDs from the namespace's range.
openshift: false
# -- Security context of all pods. The default meets the restricted Pod Security Standard.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
# -- Security context of all containers.
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
serviceAccount:
  # -- Create a ServiceAccount. It needs no permissions on Kubernetes objects.
  create: true
  # -- ServiceAccount name. Defaults to the full name, or to `default` if create is false.
  name: ""
  # -- Annotations for the ServiceAccount.
  annotations: {}

probes:
  # -- Startup probe, which waits in the container until the node listens. The node has
  # failureThreshold × periodSeconds (five minutes) to load its log and snapshot. Each minute of
  # waiting emits a warning event. A timeoutSeconds above 60 makes these events less frequent.
  startup:
    periodSeconds: 1
    timeoutSeconds: 2
    failureThreshold: 300
  # -- Liveness probe (GET /livez), which checks that the event loop runs. It does not require a
  # quorum, because a restart would not restore one.
  liveness:
    periodSeconds: 10
    timeoutSeconds: 5
    failureThreshold: 6
  # -- Readiness probe (GET /readyz), which checks that the node has a leader and has caught up. It
  # allows one failure, so that a normal election does not remove pods from the Service.
  readiness:
    periodSeconds: 2
    timeoutSeconds: 2
    failureThreshold: 2
# -- Seconds that a terminating pod keeps serving, so that proxies can stop routing to it. The node
# then gets SIGTERM, and a leader transfers leadership.
preStopSeconds: 5
# -- Seconds until a terminating pod is killed. Must be at least preStopSeconds plus 10.
terminationGracePeriodSeconds: 30

# -- StatefulSet update strategy. RollingUpdate replaces one pod at a time, from the highest ordinal
# down to the partition. With OnDelete, you delete the pods yourself.
updateStrategy:
  type: RollingUpdate
  rollingUpdate:
    partition: 0
# -- Seconds that a pod must be ready before the next one is updated.
minReadySeconds: 5
# -- Number of old StatefulSet revisions to keep.
revisionHistoryLimit: 10

podDisruptionBudget:
  # -- Create a PodDisruptionBudget, so that drains evict one pod at a time.
  enabled: true
  # -- Number of pods that may be unavailable at once. With 2 of 3 unavailable, quorum is lost.
  maxUnavailable: 1
  # -- IfHealthyBudget evicts an unhealthy pod only while enough others are healthy. AlwaysAllow can
  # evict all pods at once while the cluster has no leader.
  unhealthyPodEvictionPolicy: IfHealthyBudget

topologySpread:
  # -- Spread the pods across zones, if the volumes allow it.
  zone:
    enabled: true
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
  # -- Spread the pods across hosts. This is strict, because two voters on one host fail together.
  # With fewer hosts than pods, the pods are spread evenly. A pod with a local volume can stay
  # Pending after you add hosts: see docs/runbooks/placement.md, or set ScheduleAnyway.
  host:
    enabled: true
    maxSkew: 1
    whenUnsatisfiable: DoNotSchedule
  # -- Extra topologySpreadConstraints.
  extra: []
# -- Affinity of the kvorum pods.
affinity: {}
# -- Node selector of all pods.
nodeSelector: {}
# -- Tolerations of all pods.
tolerations: []
# -- Priority class of the kvorum pods.
priorityClassName: ""
# -- Scheduler of the kvorum pods.
schedulerName: ""
# -- Runtime class of all pods.
runtimeClassName: ""
# -- DNS policy of all pods. Empty means ClusterFirst.
dnsPolicy: ""
# -- Extra name servers, search domains and resolver options for all pods. Nodes find each other
# through the cluster DNS, so include it if dnsPolicy is None.
dnsConfig: {}
# -- Extra /etc/hosts entries for all pods, as `[{ip: …, hostnames: […]}]`.
hostAliases: []
# -- Init containers for the kvorum pods.
initContainers: []
# -- Extra containers for the kvorum pods.
extraContainers: []
# -- Extra volumes for the kvorum pods.
extraVolumes: []
# -- Extra volume mounts for the kvorum container.
extraVolumeMounts: []

# -- Seconds after which finished Jobs are deleted, with their logs. If null, hooks are kept for
# at most a day, and backup Jobs follow their history limits. It does not apply to the bootstrap Job
# or to those of `kvorum rollout restore-job`.
ttlSecondsAfterFinished: null
# -- Extra manifests to deploy with the release, as objects or strings. They may contain template
# expressions.
extraManifests: []

# Network ----------------------------------------------------------------------------------------

# -- Allow a NodePort, LoadBalancer, Ingress or HTTPRoute for which these values do not require TLS. Set it if a load
# balancer or proxy adds TLS, if the network is trusted, or while clients switch to TLS.
exposeWithoutTls: false

service:
  # -- Type of the client Service: ClusterIP, NodePort or LoadBalancer. The last two need tls.mode with
  # tls.stage=required, or exposeWithoutTls.
  type: ClusterIP
  # -- Port of the client Service.
  port: 8081
  # -- Node port for NodePort and LoadBalancer. If null, Kubernetes assigns one.
  nodePort: null
  # -- Annotations for the client Service. On Azure (AKS), set
  # `service.beta.kubernetes.io/azure-load-balancer-health-probe-request-path` to `/livez`, or the
  # load balancer forwards no traffic.
  annotations: {}
  # -- Labels for the client Service.
  labels: {}
  # -- External traffic policy for NodePort and LoadBalancer: Cluster or Local.
  externalTrafficPolicy: ""
  # -- Load balancer class.
  loadBalancerClass: ""
  # -- Client CIDRs that the load balancer accepts.
  loadBalancerSourceRanges: []
  # -- Traffic distribution: PreferClose (Kubernetes 1.31), PreferSameZone or PreferSameNode (1.34).
  # Empty spreads traffic evenly. Every node serves reads and writes.
  trafficDistribution: ""
  # -- IP family policy of all Services: SingleStack, PreferDualStack or RequireDualStack.
  ipFamilyPolicy: ""
  # -- IP families of all Services.
  ipFamilies: []
etcd:
  # -- Serve the etcd v3 API on port 2379 of the pods and the client Service.
  enabled: false
headlessService:
  # -- Annotations for the headless Service.
  annotations: {}
# -- Create a ClusterIP Service for each voter, at which the other nodes reach it. Without these, a cluster whose
# pods are all replaced at once can be unavailable until DNS caches expire, usually for up to 30 s.
peerServices: true

networkPolicy:
  # -- Create NetworkPolicies that restrict traffic to and from the pods. They have no effect unless
  # the network plugin supports them.
  enabled: true
  http:
    # -- Clients allowed to use the API (port 8081), as a list of NetworkPolicyPeer. Empty allows
    # all sources. With auth.enabled=false, list your clients and the ingress controller.
    from: []
  metrics:
    # -- Extra sources allowed to reach the API port for /metrics, such as Prometheus. Needed only
    # if http.from is set.
    from: []
  grpc:
    # -- Extra sources allowed to reach the peer port (8001). With auth.enabled=false and
    # tls.peers=off, any client of this port can act as a node.
    from: []
  egress:
    # -- Allow egress only to the other pods, DNS, the trace collector, the OIDC issuer and the
    # object store.
    enabled: true
    # -- Destinations of the trace collector. Empty allows any address. The port in the collector's
    # URL is allowed, and 4317 for gRPC or 4318 for HTTP. Set this if the URL is not in config, which
    # allows both of these ports.
    otlpTo: []
    # -- Destinations of the object store. Empty lets backups and restores connect to any address.
    s3To: []
    # -- Destinations of the OIDC issuer or Kubernetes API server, if applications log in with its
    # tokens. Empty allows any address. Ports 443, 6443, 8443 and the issuer's are allowed.
    oidcTo: []
    # -- Extra egress rules for nodes and Jobs, for example for a proxy or a credentials service.
    extra: []

ingress:
  # -- Create an Ingress. Disable buffering and set a long timeout, because watches stay open for
  # hours and lock requests can wait for a minute.
  enabled: false
  # -- Ingress class name.
  className: ""
  # -- Annotations for the Ingress. The commented examples are for ingress-nginx: watches send a
  # heartbeat every 15 seconds, and values can be up to 1.5 MiB. nginx retries some writes: see
  # "Retries and Idempotency-Key" in docs/reference/rest.md. For keys above 2 KiB, set the
  # controller's large-client-header-buffers to "4 128k".
  annotations: {}
    # nginx.ingress.kubernetes.io/proxy-buffering: "off"
    # nginx.ingress.kubernetes.io/proxy-read-timeout: "3600"
    # nginx.ingress.kubernetes.io/proxy-send-timeout: "3600"
    # nginx.ingress.kubernetes.io/proxy-body-size: 16m
  # -- Host names. At least one is required.
  hosts: []
  # -- TLS configuration of the Ingress, as `[{secretName: …, hosts: […]}]`. It must cover all hosts,
  # unless exposeWithoutTls is set.
  tls: []

httpRoute:
  # -- Create a Gateway API HTTPRoute.
  enabled: false
  # -- Annotations for the HTTPRoute.
  annotations: {}
  # -- Gateways to attach to, as `[{name: …, namespace: …, sectionName: …}]`. Unless exposeWithoutTls is set, each
  # must select an HTTPS listener, with `port: 443` or a sectionName that starts with `https`.
  parentRefs: []
  # -- Host names. Empty uses the Gateway's.
  hostnames: []
  # -- Disable the request timeout for watches, snapshots, locks and elections. Set it to false if
  # the Gateway does not support timeouts.
  disableTimeouts: true

# Monitoring -------------------------------------------------------------------------------------

monitoring:
  serviceMonitor:
    # -- Create a Prometheus Operator ServiceMonitor that scrapes all pods, including those that are
    # not ready.
    enabled: false
    # -- Namespace of the ServiceMonitor. Empty uses the release namespace. Leave it empty with TLS
    # or authentication, because a ServiceMonitor can read the CA and password only from its own
    # namespace.
    namespace: ""
    # -- Scrape interval.
    interval: 15s
    # -- Scrape timeout, at most the interval. The default is lowered automatically for a shorter
    # interval.
    scrapeTimeout: 10s
    # -- Labels that your Prometheus uses to select the ServiceMonitor, such as `release:
    # kube-prometheus-stack`.
    labels: {}
    # -- Annotations for the ServiceMonitor.
    annotations: {}
    # -- Target relabelings.
    relabelings: []
    # -- Metric relabelings.
    metricRelabelings: []
  rules:
    # -- Create a PrometheusRule with the alerts in rules/kvorum.rules.yaml.
    enabled: false
    # -- Namespace of the PrometheusRule. Empty uses the release namespace.
    namespace: ""
    # -- Labels that your Prometheus uses to select the PrometheusRule.
    labels: {}
    # -- Annotations for the PrometheusRule.
    annotations: {}
    # -- Base URL of your copy of docs/runbooks, used for each alert's runbook_url.
    runbookBaseUrl: docs/runbooks
    # -- Backup age, in hours, at which KvorumBackupTooOld fires. Use the longest interval between
    # backups plus two. With this chart's ServiceMonitor, the rules of other releases also apply
    # this value to this cluster.
    backupMaxAgeHours: 26
  dashboards:
    # -- Create a ConfigMap for each dashboard, to be loaded by the Grafana sidecar.
    enabled: false
    # -- Namespace of the ConfigMaps. Empty uses the release namespace.
    namespace: ""
    # -- Labels that the sidecar uses to find the ConfigMaps.
    labels:
      grafana_dashboard: "1"
    # -- Annotations for the ConfigMaps, such as `grafana_folder: kvorum`.
    annotations: {}

# Certificates -----------------------------------------------------------------------------------

tls:
  # -- Enable TLS for clients, and choose the source of the nodes' certificate: existing uses
  # certificates.existingSecret, and cert-manager uses certificates.issuerRef. With generated, a
  # hook creates a ten-year certificate, once. With "off", that certificate serves only peer TLS.
  mode: "off"
  # -- Client TLS: required, or optional to also accept plain HTTP on the same port. A running
  # release must be upgraded to optional before required.
  stage: required
  # -- TLS between nodes, using the same certificate: required, optional (used with peers that
  # support it) or "off". A running release must pass through optional.
  peers: required
  # -- Set this if the issuing CA, such as your company's, is in the trust store of the image and of
  # your clients, so that ca.crt is not needed. It requires tls.peers=off. Public internet CAs do not sign in-cluster names
  # (localhost, *.svc): use their certificates on the Ingress or Gateway instead.
  publicAuthority: false
  # -- An existing Secret for client certificates. ca.crt is the CA that signs them. tls.crt and tls.key are a client
  # certificate for the chart's hooks, backups and `helm test`.
  clientSecret: ""
  # -- Reject clients without a certificate from the CA in tls.clientSecret. Probes and metrics need none.
  requireClientCertificate: false

certificates:
  # -- Mount a certificate at /etc/kvorum/tls (tls.crt, tls.key, ca.crt) without enabling TLS for
  # clients. Peer TLS then uses it in place of a generated one. Not needed with tls.mode.
  enabled: false
  # -- Name of an existing kubernetes.io/tls Secret. If empty, cert-manager issues the certificate.
  existingSecret: ""
  # -- The cert-manager issuer.
  issuerRef:
    group: cert-manager.io
    kind: Issuer
    name: ""
  # -- Lifetime of the certificate.
  duration: 2160h
  # -- How long before expiry the certificate is renewed. If the duration is below 2160h, the
  # default becomes a third of the duration.
  renewBefore: 720h
  # -- Extra DNS names for the certificate, besides those of the pods and Services. To add
  # names to a generated certificate, replace it (see "Switch to a generated CA" in the README).
  extraDnsNames: []

# Authentication ---------------------------------------------------------------------------------

auth:
  # -- Require a login of clients, and a secret of peers. A hook generates the passwords and the
  # secret, once. With false, anyone who reaches a pod can read and write all data.
  enabled: true
  # -- required, or optional while the clients of an open release get their credentials. With
  # optional, the chart creates no users, and does not turn authentication on.
  stage: required
  # -- required, or optional to also accept peers without the secret. A release whose pods have
  # neither the secret nor tls.peers=required must be upgraded to optional before required.
  peers: required
  # -- Name of an existing Secret that maps user names to passwords: root, jobs (for hooks and
  # backups) and prometheus (for the ServiceMonitor). If empty, the hook generates one.
  existingSecret: ""
  # -- Applications by user name. Each has readWrite and read (key prefixes), locks, quota
  # (prefixes, each with its greatest size), retention (prefixes that keep their history, each with
  # age and bytes), and a credential: serviceAccount (NAMESPACE/NAME), subject (of auth.oidc.issuer)
  # or existingSecret (with the key `password`). With `existing: true` and no credential, an entry
  # only adds a role to another file's user. A Job applies them as root after every install and
  # upgrade. Removing the value removes them all; with Argo CD or `helm template`, set `{}` instead.
  # See docs/how-to/connect-an-application.md.
  applications: null
    # shop: {serviceAccount: shop/web, readWrite: [shop/], read: [shared/], locks: true}
  oidc:
    # -- Audience that the applications' tokens must have.
    audience: kvorum
    # -- URL of the OIDC issuer, which replaces this Kubernetes cluster's.
    issuer: ""

# Backups ----------------------------------------------------------------------------------------

backup:
  # -- Create a CronJob that takes verified backups and deletes old ones.
  enabled: false
  follow:
    # -- Run `kvorum backup --follow` as a Deployment instead of the CronJob, for point-in-time
    # restores. `keep` then counts full backups with their changes.
    enabled: false
    # -- Seconds within which an acknowledged write is stored.
    maxLagSeconds: 10
    # -- Hours between full backups. Above 24, raise `monitoring.rules.backupMaxAgeHours`.
    fullEveryHours: 24
  # -- Public keys (`age1…` or `ssh-ed25519 …`) to encrypt backups for. Keep the private keys outside
  # the cluster.
  encryptTo: []
  # -- Cron schedule. If it is less frequent than daily, raise `monitoring.rules.backupMaxAgeHours`.
  schedule: "17 3 * * *"
  # -- Time zone of the schedule. Empty uses the Kubernetes controller's, usually UTC. A run is
  # skipped if daylight saving time skips its hour, as for 3:17 in Athens, Helsinki and Kyiv. Use
  # 4:17 there.
  timeZone: ""
  # -- Suspend the schedule, or scale the Deployment to zero.
  suspend: false
  # -- Number of this cluster's backups to keep.
  keep: 14
  # -- File name prefix. Empty uses the release's full name.
  prefix: ""
  # -- Timeout of one backup, in seconds.
  timeoutSeconds: 3600
  # -- How many seconds late a backup may start.
  startingDeadlineSeconds: 1800
  # -- Number of retries of a failed backup.
  backoffLimit: 2
  # -- Number of successful Jobs to keep.
  successfulJobsHistoryLimit: 3
  # -- Number of failed Jobs to keep.
  failedJobsHistoryLimit: 3
  # -- Resources of the backup pod. Verification loads the whole store, so set the memory limit to
  # 1.05 × QUOTA_BYTES + 512 MiB.
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
    limits:
      memory: 3Gi
  # -- Extra arguments for `kvorum backup`.
  extraArgs: []
  # -- Extra environment variables, such as SSL_CERT_FILE.
  extraEnv: []
  # -- Extra volumes, for example for a private CA.
  extraVolumes: []
  # -- Extra volume mounts.
  extraVolumeMounts: []
  # -- Annotations for the backup pods.
  podAnnotations: {}
  # -- Service account of the backup pods, for workload identity. Empty uses the nodes' service
  # account.
  serviceAccountName: ""
  persistence:
    # -- Write backups to a volume.
    enabled: false
    # -- Name of an existing PVC. If empty, the chart creates one that survives `helm uninstall`.
    # With a WaitForFirstConsumer storage class, create the PVC yourself, or `helm --wait` and Argo
    # CD wait until the first backup.
    existingClaim: ""
    # -- Storage class of the PVC. Empty uses the cluster's default, and "-" means no class. Prefer
    # different storage from the nodes'.
    storageClass: ""
    # -- Access modes of the PVC.
    accessModes: [ReadWriteOnce]
    # -- Size of the PVC: (keep + 1) times the size of a snapshot, plus the changes with `follow`.
    size: 50Gi
    # -- Annotations for the PVC.
    annotations: {}
  s3:
    # -- Write backups to this bucket of an S3-compatible object store.
    bucket: ""
    # -- Path in the bucket, such as `production/kvorum`. With `follow`, give each cluster its own.
    prefix: ""
    # -- Region of the bucket.
    region: ""
    # -- URL of the object store. Empty uses AWS.
    endpoint: ""
    # -- Name of the Secret with the credentials.
    existingSecret: ""
    # -- Key of the access key ID in that Secret.
    accessKeyIdKey: AWS_ACCESS_KEY_ID
    # -- Key of the secret access key in that Secret.
    secretAccessKeyKey: AWS_SECRET_ACCESS_KEY
    # -- Use the pod's service account instead of a Secret (IRSA and similar).
    workloadIdentity: false

# Restores (docs/how-to/restore-on-kubernetes.md) ------------------------------------------------

bootstrap:
  # -- Fill a release whose pods are all empty from this backup or etcd snapshot. It never replaces
  # data. Give `s3://bucket/path` or `/backups` for a continuous backup, or a file below them.
  # After the first fill, point it at the release's own backups, for when all volumes are lost.
  from: ""
  # -- Restore a continuous backup to this time, such as 2026-11-23T14:30:00Z. Empty: the newest state.
  until: ""
  # -- Restore a continuous backup to this revision.
  untilRevision: null
  # -- The timeline to use, if a continuous backup has several.
  chain: ""
  # -- Name of a Secret whose entries are private keys, for an encrypted backup. You can delete it
  # once the release has data.
  identitySecret: ""
  # -- Users, roles and tokens: those at the end of the backup (latest), those of the restored point
  # (backup), or none. With auth.enabled, the chart's users get the passwords in their Secret.
  users: latest
  # -- The PVC to mount at /backups. Empty uses that of backup.persistence.
  existingClaim: ""
  # -- Overrides of backup.s3 for reading: endpoint, region, existingSecret, accessKeyIdKey and
  # secretAccessKeyKey.
  s3: {}
  # -- How long the Job waits for the nodes, in seconds.
  timeoutSeconds: 3600
  # -- Resources of the Job, which loads the whole store. Empty uses backup.resources. The Job also
  # uses the extra volumes and variables, and the service account, of the backups.
  resources: {}

# Hooks ------------------------------------------------------------------------------------------

# -- Suffix of the hook Jobs' names, such as a commit; more than 8 characters are hashed. If null, it
# is a hash of the values. If "", there is none, which suits Argo CD but not `kubectl apply`.
hookSuffix: null

# -- Make Helm 4 print the log of each hook. Do not set it with Flux, whose controller then crashes.
hookLogs: false

rollout:
  before:
    # -- Run a pre-upgrade hook. It blocks the upgrade if a member is unhealthy, adds and removes
    # members, and transfers leadership to pod 0, which is updated last. A rollback needs only a
    # healthy majority. `helm upgrade --no-hooks` skips it once. It does nothing if there are no
    # pods yet, or if none will change.
    enabled: true
    # -- Timeout of the hook, in seconds. Helm's own --timeout is 5 minutes per hook.
    timeoutSeconds: 240
    # -- Number of retries of the hook.
    backoffLimit: 1
    # -- Extra arguments for `kvorum rollout before`.
    extraArgs: []
  after:
    # -- Run a post-upgrade hook, which waits for all nodes to catch up and promotes learners.
    enabled: true
    # -- Timeout of the hook, in seconds. With many pods, raise both this and Helm's --timeout.
    timeoutSeconds: 270
    # -- Number of retries of the hook.
    backoffLimit: 1
    # -- Extra arguments for `kvorum rollout after`.
    extraArgs: []
  # -- Resources of the hooks.
  resources:
    requests:
      cpu: 50m
      memory: 96Mi
    limits:
      memory: 256Mi

selftest:
  # -- Create the `helm test` pod, which runs put, get, compare-and-set, watch and delete through
  # the Service.
  enabled: true
  # -- Timeout of the test, in seconds.
  timeoutSeconds: 60
  # -- Resources of the test pod.
  resources:
    requests:
      cpu: 50m
      memory: 96Mi
    limits:
      memory: 256Mi
