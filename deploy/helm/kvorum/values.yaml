# Values of the kvorum chart. Lines that begin with "# --" make the table in README.md.

# Names ------------------------------------------------------------------------------------------

# -- Replaces the name of the chart in the names of objects.
nameOverride: ""
# -- Replaces the whole name of objects. A name of more than 45 characters is cut and ends in a hash.
fullnameOverride: ""
# -- Labels for every object and pod. A change restarts the pods.
commonLabels: {}
# -- Annotations for every object (for pods: podAnnotations).
commonAnnotations: {}
# -- DNS domain of the Kubernetes cluster. You cannot change it after the install, because it is part of
# the member addresses.
clusterDomain: cluster.local

# Image ------------------------------------------------------------------------------------------

image:
  # -- Your image. There is no published one: build it with `make image` and push it.
  repository: kvorum
  # -- Tag; default: appVersion of the chart.
  tag: ""
  # -- Digest, such as sha256:…; used instead of the tag.
  digest: ""
  # -- IfNotPresent, Always or Never.
  pullPolicy: IfNotPresent
# -- Secrets for a private registry, as `[{name: …}]`.
imagePullSecrets: []

# Cluster ----------------------------------------------------------------------------------------

# -- Number of nodes. Use an odd number: 3 survive the loss of one, 5 the loss of two. `helm upgrade`
# with another number scales the cluster: it adds new members, or removes members before their pods stop,
# and restarts no other pod.
replicaCount: 3
# -- Number of read replicas: more nodes that hold all data, serve reads and watches, and have no vote.
# They have a Service of their own, named like the client Service with `-read` at its end.
readReplicas: 0
# -- Number of nodes at the first install; null: read from the live StatefulSet, or replicaCount at the
# first install. If charts are rendered without access to the cluster (Argo CD, `helm template`), set it
# to the replicaCount of the first install, and never change it.
foundingReplicas: null
# -- Allow an even number of nodes. It costs more and survives no more failures.
allowEvenReplicas: false
# -- Generate the Secrets of tls.mode=generated and auth.enabled even if the chart is rendered without access
# to the cluster (`helm template`, Argo CD). Every rendering then has new ones, and applying them to a running
# release locks out its clients.
allowOfflineSecrets: false

# -- Settings of the nodes, by the names that `kvorum variables` lists. The chart itself sets SELF_ID,
# SELF_ADDRESS, OTHER_NODES, REST_ADDRESS, LISTEN_ADDRESS, DATA_DIR and READ_REPLICA. A change restarts the pods one at
# a time, the leader last.
config: {}
  # QUOTA_BYTES: 2147483648
  # HISTORY_REVISIONS_MAX: 100000
  # LOG_LEVEL: info
  # OTEL_EXPORTER_OTLP_ENDPOINT: http://otel-collector.observability:4317
  # REST_URL: https://$(POD_NAME).kv.example/
# -- A Secret with more settings, for confidential ones. They override config. After a change run
# `kubectl rollout restart`.
existingSecret: ""
# -- More environment variables for the nodes.
extraEnv: []
# -- More sources of environment variables for the nodes.
extraEnvFrom: []
# -- Address on which nodes listen: 0.0.0.0, or [::] if the first address of a pod is IPv6. Each accepts
# connections of its own address family only.
bindAddress: 0.0.0.0

# Disk -------------------------------------------------------------------------------------------

persistence:
  # -- Give each node its own volume. Without volumes, data is lost with its pod, and all data if a
  # majority of the pods is lost at once: for tests only.
  enabled: true
  # -- Storage class; empty: the default of the cluster. The fsync latency of the volume determines write
  # latency.
  storageClass: ""
  # -- ReadWriteOncePod is stricter, if the driver supports it.
  accessModes: [ReadWriteOnce]
  # -- At least six times QUOTA_BYTES (2 GiB) plus 256 MiB. You cannot change it after the install; if you
  # try, the error explains how to enlarge the volumes.
  size: 20Gi
  # -- Annotations of the claims. You cannot change them after the install.
  annotations: {}
  # -- Labels of the claims. You cannot change them after the install.
  labels: {}
  # -- Whether to keep the claims when the StatefulSet is deleted or scaled down: Retain or Delete.
  retentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain

# Pods -------------------------------------------------------------------------------------------

# -- Resources of a node. It needs most of one core. Set no CPU limit: a throttled node misses
# heartbeats, which causes elections. Memory limit: 2.5 times QUOTA_BYTES plus 512 MiB, because a node
# holds a second store while it loads a snapshot. Memory request: the value of `kvorum_store_bytes`; the
# default fits some hundred thousand small keys.
resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 6Gi
# -- Annotations of the nodes' pods.
podAnnotations: {}
# -- Labels of the nodes' pods.
podLabels: {}
# -- Annotations of the pods of Jobs: hooks, backups and the test.
jobPodAnnotations: {}
# -- Labels of these pods. If a service mesh adds sidecars that do not end by themselves, exclude these
# pods, for example with `sidecar.istio.io/inject: "false"`. Otherwise `helm upgrade` never ends.
jobPodLabels: {}
# -- Security context of every pod of this chart. It meets the restricted Pod Security Standard. On
# OpenShift set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
# -- Security context of every container of this chart.
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
serviceAccount:
  # -- Create a ServiceAccount. It has no token, because nothing here uses the Kubernetes API.
  create: true
  # -- Its name; default: the full name, or `default` if none is created.
  name: ""
  # -- Its annotations.
  annotations: {}

probes:
  # -- Waits in the container until the node listens. It has failureThreshold × periodSeconds, five minutes,
  # to load its log and snapshot. Each minute without success is a warning event; timeoutSeconds, if it is more
  # than 60, makes them rarer.
  startup:
    periodSeconds: 1
    timeoutSeconds: 2
    failureThreshold: 300
  # -- GET /livez: the event loop runs. It does not depend on a majority, because a restart would not
  # help.
  liveness:
    periodSeconds: 10
    timeoutSeconds: 5
    failureThreshold: 6
  # -- GET /readyz: a leader is known and this node has caught up. Two failures are needed, so that a
  # normal election removes no pod from the Service.
  readiness:
    periodSeconds: 2
    timeoutSeconds: 2
    failureThreshold: 2
# -- How long a terminating pod still serves, until all proxies know. Then it gets SIGTERM, and a leader
# hands over.
preStopSeconds: 5
# -- Seconds until a terminating pod is killed; at least 10 more than preStopSeconds.
terminationGracePeriodSeconds: 30

# -- RollingUpdate replaces one pod at a time, from the highest number to 0. Pods with a number below the
# partition are not updated. With OnDelete you delete the pods yourself.
updateStrategy:
  type: RollingUpdate
  rollingUpdate:
    partition: 0
# -- How long a pod must be ready before the next one is updated.
minReadySeconds: 5
# -- How many old revisions of the pod template are kept.
revisionHistoryLimit: 10

podDisruptionBudget:
  # -- Let drains of machines evict one node at a time.
  enabled: true
  # -- How many pods may be missing at once. With 2 of 3 missing there is no majority.
  maxUnavailable: 1
  # -- IfHealthyBudget: a broken pod can be evicted only while enough others are healthy. AlwaysAllow:
  # always, which can evict all pods at once while the cluster has no leader.
  unhealthyPodEvictionPolicy: IfHealthyBudget

topologySpread:
  # -- Spread over zones, if the volumes allow it.
  zone:
    enabled: true
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
  # -- Spread over machines. This is strict, because two voters on one machine are lost together; with
  # fewer machines than nodes the pods are spread evenly. A pod with a local volume can stay Pending
  # after you add machines: see docs/kubernetes.md, or set ScheduleAnyway.
  host:
    enabled: true
    maxSkew: 1
    whenUnsatisfiable: DoNotSchedule
  # -- More topologySpreadConstraints.
  extra: []
# -- Affinity of the nodes' pods.
affinity: {}
# -- Labels that a machine must have, for all pods of this chart.
nodeSelector: {}
# -- Tolerations of all pods of this chart.
tolerations: []
# -- Priority class of the nodes' pods.
priorityClassName: ""
# -- Scheduler of the nodes' pods.
schedulerName: ""
# -- Runtime class of every pod of this chart.
runtimeClassName: ""
# -- DNS policy of every pod of this chart; empty: ClusterFirst.
dnsPolicy: ""
# -- Additional name servers, search domains and resolver options for every pod of this chart. The nodes
# find each other by the DNS of the cluster, so include it if dnsPolicy is None.
dnsConfig: {}
# -- Additional entries in /etc/hosts for every pod of this chart, as `[{ip: …, hostnames: […]}]`.
hostAliases: []
# -- Init containers of the nodes' pods.
initContainers: []
# -- More containers in the nodes' pods.
extraContainers: []
# -- More volumes for the nodes' pods.
extraVolumes: []
# -- More mounts for the nodes' containers.
extraVolumeMounts: []

# -- Seconds after which finished Jobs and their logs are deleted; null: failed hooks stay until the next
# one, and backups as set by their history limits.
ttlSecondsAfterFinished: null
# -- More objects for the release, as YAML or as text. Strings may contain template expressions.
extraManifests: []

# Network ----------------------------------------------------------------------------------------

service:
  # -- ClusterIP, NodePort or LoadBalancer. Without auth.enabled restrict access before you expose
  # it.
  type: ClusterIP
  # -- Port of the client Service.
  port: 8081
  # -- Node port, for NodePort and LoadBalancer; null: chosen by Kubernetes.
  nodePort: null
  # -- Annotations of the client Service. A load balancer of Azure (AKS) lets nobody through to a cluster with users
  # unless `service.beta.kubernetes.io/azure-load-balancer-health-probe-request-path` is `/livez`.
  annotations: {}
  # -- Labels of the client Service.
  labels: {}
  # -- Cluster or Local, for NodePort and LoadBalancer.
  externalTrafficPolicy: ""
  # -- Class of the load balancer.
  loadBalancerClass: ""
  # -- Client addresses that the load balancer accepts, as CIDRs.
  loadBalancerSourceRanges: []
  # -- PreferClose (Kubernetes 1.31), PreferSameZone or PreferSameNode (1.34); empty: evenly to all
  # nodes. Every node serves reads and writes.
  trafficDistribution: ""
  # -- SingleStack, PreferDualStack or RequireDualStack, for both Services.
  ipFamilyPolicy: ""
  # -- IP families of both Services.
  ipFamilies: []
etcd:
  # -- Serve programs that speak etcd's API, on port 2379 of the pods and of the client Service.
  enabled: false
headlessService:
  # -- Annotations of the headless Service.
  annotations: {}
# -- Create a ClusterIP Service for each voter, at which the other nodes reach it. Without these, a cluster whose
# pods are all replaced at once can be unavailable until DNS caches expire, usually for up to 30 s.
peerServices: true

networkPolicy:
  # -- Restrict connections from and to the pods. It has no effect if the network plug-in does not
  # support NetworkPolicies.
  enabled: true
  http:
    # -- Clients that may use the API (port 8081), as a list of NetworkPolicyPeer. Empty: everybody who
    # can reach the pods. Without auth.enabled list your clients and the ingress controller.
    from: []
  metrics:
    # -- Who else may read /metrics, on the same port, such as Prometheus. Only needed if http.from is
    # set.
    from: []
  grpc:
    # -- Who else may use port 8001, besides the nodes. Leave it empty: whoever reaches this port can act
    # as a node.
    from: []
  egress:
    # -- Allow connections only to the other pods, DNS, the trace collector and the object store.
    enabled: true
    # -- Address of the trace collector; empty: any address. Open are port 4317 and that of its URL.
    otlpTo: []
    # -- Address of the object store; empty: backups may connect to any address.
    s3To: []
    # -- More egress rules for nodes and Jobs, such as for a proxy or a credentials service.
    extra: []

ingress:
  # -- Create an Ingress. Watches stay open for hours, and locks can wait for a minute: disable buffering
  # and set a long timeout.
  enabled: false
  # -- Class of the ingress controller.
  className: ""
  # -- Annotations of the Ingress. The commented ones are for ingress-nginx: a watch sends a heartbeat
  # every 15 seconds, and values can have 1.5 MiB. nginx repeats some writes: see "Retries and
  # Idempotency-Key" in docs/rest.md.
  annotations: {}
    # nginx.ingress.kubernetes.io/proxy-buffering: "off"
    # nginx.ingress.kubernetes.io/proxy-read-timeout: "3600"
    # nginx.ingress.kubernetes.io/proxy-send-timeout: "3600"
    # nginx.ingress.kubernetes.io/proxy-body-size: 16m
  # -- Host names; at least one.
  hosts: []
  # -- TLS of the Ingress, as `[{secretName: …, hosts: […]}]`.
  tls: []

httpRoute:
  # -- Create an HTTPRoute of the Gateway API.
  enabled: false
  # -- Annotations of the HTTPRoute.
  annotations: {}
  # -- The Gateways, as `[{name: …, namespace: …, sectionName: …}]`.
  parentRefs: []
  # -- Host names; empty: those of the Gateway.
  hostnames: []
  # -- Disable the timeout for watches, snapshots, locks and elections, which take long. Set it to false
  # if the Gateway does not support timeouts.
  disableTimeouts: true

# Monitoring -------------------------------------------------------------------------------------

monitoring:
  serviceMonitor:
    # -- Create a ServiceMonitor, so that the Prometheus Operator scrapes every pod, ready or not.
    enabled: false
    # -- Namespace of the ServiceMonitor; empty: that of the release. Leave it empty with TLS or users: a
    # ServiceMonitor finds the authority and the password in its own namespace alone.
    namespace: ""
    # -- Time between two scrapes.
    interval: 15s
    # -- Timeout of a scrape; at most the interval. The default gives way to a shorter interval.
    scrapeTimeout: 10s
    # -- Labels by which your Prometheus selects it, such as `release: kube-prometheus-stack`.
    labels: {}
    # -- Annotations.
    annotations: {}
    # -- Relabelings of targets.
    relabelings: []
    # -- Relabelings of series.
    metricRelabelings: []
  rules:
    # -- Create a PrometheusRule with the alerts of rules/kvorum.rules.yaml.
    enabled: false
    # -- Namespace of the PrometheusRule; empty: that of the release.
    namespace: ""
    # -- Labels by which your Prometheus selects it.
    labels: {}
    # -- Annotations.
    annotations: {}
    # -- URL of your copy of docs/runbooks. The runbook_url of every alert starts with it.
    runbookBaseUrl: docs/runbooks
    # -- Age of the last backup, in hours, from which KvorumBackupTooOld fires: the longest time between two backups, and
    # two hours. With the ServiceMonitor of this chart, the rules of other releases keep to it, too.
    backupMaxAgeHours: 26
  dashboards:
    # -- Create a ConfigMap for each Grafana dashboard, for the sidecar of Grafana.
    enabled: false
    # -- Namespace of the ConfigMaps; empty: that of the release.
    namespace: ""
    # -- Labels by which the sidecar finds them.
    labels:
      grafana_dashboard: "1"
    # -- Annotations, such as `grafana_folder: kvorum`.
    annotations: {}

# Certificates -----------------------------------------------------------------------------------

tls:
  # -- Where the nodes' certificate comes from. "off": no TLS; existing: certificates.existingSecret;
  # cert-manager: certificates.issuerRef; generated: Helm makes one for ten years and keeps it (only
  # where Helm itself installs: others, such as Argo CD, would make a new one each time).
  mode: "off"
  # -- required: clients must use TLS; optional: plain HTTP as well, on the same port. A running release
  # gets there by way of optional.
  stage: required
  # -- TLS between the nodes, with the same certificate: "off"; optional: with those that speak it; or
  # required. A running release gets there by way of optional.
  peers: "off"
  # -- Clients, and the commands in pods, trust the authority without ca.crt, because the trust store of the
  # image has it: that of your company. Authorities on the internet do not sign the names that nodes have inside
  # Kubernetes (localhost, *.svc): use their certificates at the Ingress or Gateway.
  publicAuthority: false
  # -- An existing Secret for client certificates. ca.crt is the CA that signs them. tls.crt and tls.key are a client
  # certificate for the chart's hooks, backups and `helm test`.
  clientSecret: ""
  # -- Reject clients without a certificate from the CA in tls.clientSecret. Probes and metrics need none.
  requireClientCertificate: false

certificates:
  # -- Mount a certificate at /etc/kvorum/tls (tls.crt, tls.key, ca.crt) for other uses. Nodes use it
  # if tls.mode says so, which mounts it as well.
  enabled: false
  # -- An existing Secret of type kubernetes.io/tls; empty: cert-manager issues a certificate.
  existingSecret: ""
  # -- The issuer of cert-manager.
  issuerRef:
    group: cert-manager.io
    kind: Issuer
    name: ""
  # -- Lifetime of the certificate.
  duration: 2160h
  # -- How long before its end the certificate is renewed. If the duration is less than 2160h, the default stands
  # for a third of it.
  renewBefore: 720h
  # -- More names in the certificate, besides those of the pods and Services. One that Helm has made
  # (tls.mode=generated) is kept, without names that are added later: docs/kubernetes.md has the way to a new one.
  extraDnsNames: []

# Users ------------------------------------------------------------------------------------------

auth:
  # -- Serve users only. A new cluster begins closed; in one that holds keys users are optional until you run
  # `kvorum auth enable`. Later changes of passwords are made with `kvorum user`, not here.
  enabled: false
  # -- An existing Secret with a password for each user, under the user's name: root; jobs, for the hooks and
  # backups of this chart; prometheus, for the ServiceMonitor. Empty: Helm makes one and keeps it (only where Helm
  # itself installs).
  existingSecret: ""

# Backups ----------------------------------------------------------------------------------------

backup:
  # -- Make verified backups on a schedule, and delete old ones.
  enabled: false
  # -- Schedule, in cron format. For backups less often than daily, raise `monitoring.rules.backupMaxAgeHours`.
  schedule: "17 3 * * *"
  # -- Time zone of the schedule; empty: that of the Kubernetes controller, usually UTC. A run is skipped
  # if summer time leaves out its hour, as it does 3:17 in Athens, Helsinki and Kyiv: choose 4:17 there.
  timeZone: ""
  # -- Pause the schedule.
  suspend: false
  # -- Number of backups to keep.
  keep: 14
  # -- Prefix of the file names; empty: the full name of the release. With `keep`, old files with this prefix
  # are deleted: clusters that share a volume need one each.
  prefix: ""
  # -- Longest time for one backup, in seconds.
  timeoutSeconds: 3600
  # -- How many seconds late a backup may start.
  startingDeadlineSeconds: 1800
  # -- How often a failed backup is repeated.
  backoffLimit: 2
  # -- How many successful Jobs are kept.
  successfulJobsHistoryLimit: 3
  # -- How many failed Jobs are kept.
  failedJobsHistoryLimit: 3
  # -- Resources. A backup is loaded to verify it, and needs as much memory as the store on a node. Memory limit:
  # QUOTA_BYTES plus 512 MiB.
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
    limits:
      memory: 3Gi
  # -- More arguments for `kvorum backup`.
  extraArgs: []
  # -- More environment variables, such as SSL_CERT_FILE.
  extraEnv: []
  # -- More volumes, such as a private certificate authority.
  extraVolumes: []
  # -- Mounts of these volumes.
  extraVolumeMounts: []
  # -- Annotations of the backup's pods.
  podAnnotations: {}
  # -- Service account of the backup's pods, for workload identity; empty: that of the nodes.
  serviceAccountName: ""
  persistence:
    # -- Write backups to a volume.
    enabled: false
    # -- An existing claim; empty: the chart creates one, which stays after `helm uninstall`. If volumes
    # bind at first use (WaitForFirstConsumer), create the claim yourself: `helm --wait` and Argo CD
    # would wait for it until the first backup.
    existingClaim: ""
    # -- Storage class of the claim; empty: the default of the cluster. Prefer another one than that of
    # the nodes.
    storageClass: ""
    # -- Access modes of the claim.
    accessModes: [ReadWriteOnce]
    # -- Size of the claim: (keep + 1) times a snapshot.
    size: 50Gi
    # -- Annotations of the claim.
    annotations: {}
  s3:
    # -- Write backups to this bucket of an S3-compatible object store.
    bucket: ""
    # -- Path in the bucket, such as `production/kvorum`. Give each cluster its own, also one that takes the place
    # of a lost one: clusters with the same path and `backup.prefix` delete each other's backups.
    prefix: ""
    # -- Region of the bucket.
    region: ""
    # -- URL of the object store; empty: AWS.
    endpoint: ""
    # -- Secret with the credentials.
    existingSecret: ""
    # -- Key in this Secret for the access key id.
    accessKeyIdKey: AWS_ACCESS_KEY_ID
    # -- Key in this Secret for the secret access key.
    secretAccessKeyKey: AWS_SECRET_ACCESS_KEY
    # -- Use the pod's service account instead of a Secret (IRSA and similar).
    workloadIdentity: false

# Hooks ------------------------------------------------------------------------------------------

rollout:
  before:
    # -- Hook before an upgrade. It refuses the upgrade if a member is not healthy, adds and removes
    # members, and moves leadership to pod 0, which is updated last. Before a rollback, a healthy
    # majority is enough. `helm upgrade --no-hooks` skips it once. With Argo CD, switch it on after the
    # first sync: before that there is no cluster to ask.
    enabled: true
    # -- Longest time, in seconds. Helm itself waits 5 minutes for each hook (--timeout).
    timeoutSeconds: 240
    # -- How often it is repeated.
    backoffLimit: 1
    # -- More arguments for `kvorum rollout before`.
    extraArgs: []
  after:
    # -- Hook after an upgrade. It waits until all nodes have caught up, and promotes learners.
    enabled: true
    # -- Longest time, in seconds. To update many pods, raise it and --timeout of `helm upgrade`.
    timeoutSeconds: 270
    # -- How often it is repeated.
    backoffLimit: 1
    # -- More arguments for `kvorum rollout after`.
    extraArgs: []
  # -- Resources of both hooks.
  resources:
    requests:
      cpu: 50m
      memory: 96Mi
    limits:
      memory: 256Mi

selftest:
  # -- Create the pod of `helm test`: put, get, compare-and-set, watch and delete through the Service.
  enabled: true
  # -- Longest time, in seconds.
  timeoutSeconds: 60
  # -- Resources.
  resources:
    requests:
      cpu: 50m
      memory: 96Mi
    limits:
      memory: 256Mi
