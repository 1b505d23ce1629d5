---
# Source: kvorum/templates/networkpolicy.yaml
# Ingress and egress of the nodes. Kubelet probes are always allowed. Ports are numeric, because not
# every network plugin resolves named ports.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: "prod-kvorum"
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "kvorum"
      app.kubernetes.io/instance: "prod"
      app.kubernetes.io/component: node
  policyTypes:
    - Ingress
    - Egress
  ingress:
    # Peer traffic.
    - ports:
        - port: 8001
          protocol: TCP
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: "kvorum"
              app.kubernetes.io/instance: "prod"
              app.kubernetes.io/component: node
    # Clients, and Prometheus, which scrapes the same port.
    - ports:
        - port: 8081
          protocol: TCP
  egress:
    # DNS to any address, because a node-local cache has no pod to select.
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
        # OpenShift's DNS pods listen on 5353, and policies apply to the Service's target port.
        - port: 5353
          protocol: UDP
        - port: 5353
          protocol: TCP
    # The other nodes. Port 8081 is for commands that an operator runs in a pod.
    - ports:
        - port: 8001
          protocol: TCP
        - port: 8081
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: "kvorum"
              app.kubernetes.io/instance: "prod"
              app.kubernetes.io/component: node
---
# Source: kvorum/templates/networkpolicy.yaml
# The Jobs of this release accept no connections and connect only to the nodes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: prod-kvorum-jobs
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: jobs
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "kvorum"
      app.kubernetes.io/instance: "prod"
    matchExpressions:
      - key: app.kubernetes.io/component
        operator: In
        values: [rollout, selftest, backup, auth, restore]
  policyTypes:
    - Ingress
    - Egress
  egress:
    # DNS to any address, because a node-local cache has no pod to select.
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
        # OpenShift's DNS pods listen on 5353, and policies apply to the Service's target port.
        - port: 5353
          protocol: UDP
        - port: 5353
          protocol: TCP
    - ports:
        - port: 8081
          protocol: TCP
        - port: 8002
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: "kvorum"
              app.kubernetes.io/instance: "prod"
              app.kubernetes.io/component: node
---
# Source: kvorum/templates/networkpolicy.yaml
# The port on which the nodes take part in a restore.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: prod-kvorum-restore
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: restore
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "kvorum"
      app.kubernetes.io/instance: "prod"
      app.kubernetes.io/component: node
  policyTypes:
    - Ingress
  ingress:
    - ports:
        - port: 8002
          protocol: TCP
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: "kvorum"
              app.kubernetes.io/instance: "prod"
              app.kubernetes.io/component: restore
---
# Source: kvorum/templates/networkpolicy.yaml
# Allow connections to the object store.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: prod-kvorum-restore-s3
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: restore
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "kvorum"
      app.kubernetes.io/instance: "prod"
      app.kubernetes.io/component: restore
  policyTypes:
    - Egress
  egress:
    # Allow all ports: policies apply to the Service's target port, which the URL does not show.
    - {}
---
# Source: kvorum/templates/poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "prod-kvorum"
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels:
      app.kubernetes.io/name: "kvorum"
      app.kubernetes.io/instance: "prod"
      app.kubernetes.io/component: node
---
# Source: kvorum/templates/serviceaccount.yaml
# No token is mounted, because the pods do not use the Kubernetes API.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "prod-kvorum"
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
automountServiceAccountToken: false
---
# Source: kvorum/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: "prod-kvorum"
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
data:
  AUTH_SETUP_DIR: /etc/kvorum/users
  CLUSTER_SECRET_FILE: /etc/kvorum/peer-secret/required
  DATA_DIR: /var/lib/kvorum
  LISTEN_ADDRESS: 0.0.0.0:8001
  OTHER_NODES: prod-kvorum-0.prod-kvorum-headless.data.svc.cluster.local:8001,prod-kvorum-1.prod-kvorum-headless.data.svc.cluster.local:8001,prod-kvorum-2.prod-kvorum-headless.data.svc.cluster.local:8001
  PEER_ALIAS: '{}-peer.data.svc.cluster.local.'
  PEER_TLS_CA_FILE: /etc/kvorum/tls/ca.crt
  PEER_TLS_CERT_FILE: /etc/kvorum/tls/tls.crt
  PEER_TLS_KEY_FILE: /etc/kvorum/tls/tls.key
  PEER_TLS_MODE: required
  REST_ADDRESS: 0.0.0.0:8081
  WAIT_FOR_ALL_NODES: "true"
---
# Source: kvorum/templates/configmap.yaml
# Running nodes read the restore entries. Hooks compare the checksum, to learn whether they run early.
apiVersion: v1
kind: ConfigMap
metadata:
  name: prod-kvorum-desired
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
data:
  restore-job: "{\"apiVersion\":\"batch/v1\",\"kind\":\"Job\",\"metadata\":{\"annotations\":{\"kvorum/backup-claim\":\"\"},\"labels\":{\"app.kubernetes.io/component\":\"restore\",\"app.kubernetes.io/name\":\"kvorum\"},\"name\":\"prod-kvorum-restore\",\"namespace\":\"data\"},\"spec\":{\"backoffLimit\":6,\"podFailurePolicy\":{\"rules\":[{\"action\":\"FailJob\",\"onExitCodes\":{\"operator\":\"In\",\"values\":[1,2]},\"onPodConditions\":[]}]},\"template\":{\"metadata\":{\"annotations\":{\"instrumentation.opentelemetry.io/inject-python\":\"false\"},\"labels\":{\"app.kubernetes.io/component\":\"restore\",\"app.kubernetes.io/instance\":\"prod\",\"app.kubernetes.io/name\":\"kvorum\"}},\"spec\":{\"affinity\":{\"podAffinity\":{\"preferredDuringSchedulingIgnoredDuringExecution\":[{\"podAffinityTerm\":{\"labelSelector\":{\"matchExpressions\":[{\"key\":\"app.kubernetes.io/component\",\"operator\":\"In\",\"values\":[\"backup\",\"restore\"]}],\"matchLabels\":{\"app.kubernetes.io/instance\":\"prod\",\"app.kubernetes.io/name\":\"kvorum\"}},\"topologyKey\":\"kubernetes.io/hostname\"},\"weight\":100}]}},\"automountServiceAccountToken\":false,\"containers\":[{\"args\":[\"rollout\",\"restore\",\"--timeout\",\"3600s\",\"--replicas\",\"3\",\"--members\",\"prod-kvorum-{}.prod-kvorum-headless.data.svc.cluster.local:8001\"],\"env\":[{\"name\":\"POD_NAME\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"metadata.name\"}}},{\"name\":\"POD_NAMESPACE\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"metadata.namespace\"}}},{\"name\":\"NODE_NAME\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"spec.nodeName\"}}},{\"name\":\"SELF_ID\",\"value\":\"$(POD_NAME)\"},{\"name\":\"SELF_ADDRESS\",\"value\":\"$(POD_NAME).prod-kvorum-headless.$(POD_NAMESPACE).svc.cluster.local:8001\"},{\"name\":\"SELF_MACHINE\",\"value\":\"$(NODE_NAME)\"},{\"name\":\"SELF_ZONE\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"metadata.labels['topology.kubernetes.io/zone']\"}}},{\"name\":\"RESTORE_REQUEST_FILE\",\"value\":\"/etc/kvorum/desired/restore\"},{\"name\":\"OTEL_RESOURCE_ATTRIBUTES\",\"value\":\"k8s.namespace.name=$(POD_NAMESPACE),k8s.pod.name=$(POD_NAME),k8s.node.name=$(NODE_NAME),k8s.statefulset.name=prod-kvorum,k8s.container.name=kvorum\"},{\"name\":\"KVORUM_RESTORE_JOB\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"metadata.labels['batch.kubernetes.io/controller-uid']\"}}}],\"envFrom\":[{\"configMapRef\":{\"name\":\"prod-kvorum\"}}],\"image\":\"kvorum:VERSION\",\"imagePullPolicy\":\"IfNotPresent\",\"name\":\"restore\",\"resources\":{\"limits\":{\"memory\":\"3Gi\"},\"requests\":{\"cpu\":\"100m\",\"memory\":\"256Mi\"}},\"securityContext\":{\"allowPrivilegeEscalation\":false,\"capabilities\":{\"drop\":[\"ALL\"]},\"readOnlyRootFilesystem\":true},\"volumeMounts\":[{\"mountPath\":\"/etc/kvorum/desired\",\"name\":\"node-kvorum-desired\",\"readOnly\":true},{\"mountPath\":\"/etc/kvorum/peer-secret\",\"name\":\"node-kvorum-peers\",\"readOnly\":true},{\"mountPath\":\"/etc/kvorum/tls\",\"name\":\"node-tls\",\"readOnly\":true},{\"mountPath\":\"/etc/kvorum/users\",\"name\":\"node-users\",\"readOnly\":true},{\"mountPath\":\"/tmp\",\"name\":\"node-tmp\"},{\"mountPath\":\"/var/lib/kvorum\",\"name\":\"node-data\"}]}],\"enableServiceLinks\":false,\"restartPolicy\":\"Never\",\"securityContext\":{\"fsGroup\":10001,\"fsGroupChangePolicy\":\"OnRootMismatch\",\"runAsGroup\":10001,\"runAsNonRoot\":true,\"runAsUser\":10001,\"seccompProfile\":{\"type\":\"RuntimeDefault\"}},\"serviceAccountName\":\"prod-kvorum\",\"terminationGracePeriodSeconds\":300,\"volumes\":[{\"configMap\":{\"name\":\"prod-kvorum-desired\"},\"name\":\"node-kvorum-desired\"},{\"name\":\"node-kvorum-peers\",\"secret\":{\"defaultMode\":288,\"secretName\":\"prod-kvorum-peers\"}},{\"name\":\"node-tls\",\"secret\":{\"defaultMode\":288,\"secretName\":\"prod-kvorum-tls\"}},{\"name\":\"node-users\",\"secret\":{\"defaultMode\":288,\"secretName\":\"prod-kvorum-users\"}},{\"emptyDir\":{\"sizeLimit\":\"64Mi\"},\"name\":\"node-tmp\"},{\"emptyDir\":{},\"name\":\"node-data\"}]}},\"ttlSecondsAfterFinished\":604800}}"
  pods: "CHECKSUM"
---
# Source: kvorum/templates/configmap.yaml
# Kept with the PVCs, because reinstalling on them requires the previous number of nodes.
apiVersion: v1
kind: ConfigMap
metadata:
  name: prod-kvorum-cluster
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/resource-policy: keep
data:
  replicaCount: "3"
---
# Source: kvorum/templates/service-headless.yaml
# DNS names of the pods, for peers and Prometheus. It includes pods that are not ready, because
# nodes must find each other before any of them can become ready.
apiVersion: v1
kind: Service
metadata:
  name: prod-kvorum-headless
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
    kvorum/scrape: "prod-kvorum"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    # Not grpc, because with tls.peers a service mesh sees only TLS.
    - name: grpc-peer
      port: 8001
      targetPort: grpc-peer
      appProtocol: tcp
    - name: http
      port: 8081
      targetPort: http
      appProtocol: http
  selector:
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
---
# Source: kvorum/templates/service-peers.yaml
# A fixed IP address at which the other nodes reach this voter (PEER_ALIAS).
apiVersion: v1
kind: Service
metadata:
  name: prod-kvorum-0-peer
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
spec:
  publishNotReadyAddresses: true
  ports:
    - name: grpc-peer
      port: 8001
      targetPort: grpc-peer
      appProtocol: tcp
  selector:
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
    statefulset.kubernetes.io/pod-name: prod-kvorum-0
---
# Source: kvorum/templates/service-peers.yaml
# A fixed IP address at which the other nodes reach this voter (PEER_ALIAS).
apiVersion: v1
kind: Service
metadata:
  name: prod-kvorum-1-peer
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
spec:
  publishNotReadyAddresses: true
  ports:
    - name: grpc-peer
      port: 8001
      targetPort: grpc-peer
      appProtocol: tcp
  selector:
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
    statefulset.kubernetes.io/pod-name: prod-kvorum-1
---
# Source: kvorum/templates/service-peers.yaml
# A fixed IP address at which the other nodes reach this voter (PEER_ALIAS).
apiVersion: v1
kind: Service
metadata:
  name: prod-kvorum-2-peer
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
spec:
  publishNotReadyAddresses: true
  ports:
    - name: grpc-peer
      port: 8001
      targetPort: grpc-peer
      appProtocol: tcp
  selector:
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
    statefulset.kubernetes.io/pod-name: prod-kvorum-2
---
# Source: kvorum/templates/service.yaml
# The client Service. Every ready pod serves reads and writes.
apiVersion: v1
kind: Service
metadata:
  name: "prod-kvorum"
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
spec:
  type: ClusterIP
  ports:
    - name: http
      port: 8081
      targetPort: http
      appProtocol: http
  selector:
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
---
# Source: kvorum/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "prod-kvorum"
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
  annotations:
    kvorum/members: prod-kvorum-{}.prod-kvorum-headless.data.svc.cluster.local:8001
spec:
  serviceName: prod-kvorum-headless
  replicas: 3
  # Start all pods together. A node is ready only with a quorum, so an ordered start would deadlock.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  revisionHistoryLimit: 10
  updateStrategy:
    rollingUpdate:
      partition: 0
    type: RollingUpdate
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: "kvorum"
      app.kubernetes.io/instance: "prod"
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app.kubernetes.io/name: "kvorum"
        app.kubernetes.io/instance: "prod"
        app.kubernetes.io/component: node
      annotations:
        # A changed setting restarts the pods, one at a time.
        checksum/config: 93ed87e3c74650780fbbdb5a0ca31ed1b20f76c8c7249896984c691a15165b53
        instrumentation.opentelemetry.io/inject-python: "false"
    spec:
      serviceAccountName: "prod-kvorum"
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          # Do not count tainted hosts (control plane, cordoned, down) as empty domains.
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "kvorum"
              app.kubernetes.io/instance: "prod"
              app.kubernetes.io/component: node
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          # Do not count tainted hosts (control plane, cordoned, down) as empty domains.
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "kvorum"
              app.kubernetes.io/instance: "prod"
              app.kubernetes.io/component: node
      terminationGracePeriodSeconds: 30
      containers:
        - name: kvorum
          image: "kvorum:VERSION"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          args: [serve]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: SELF_ID
              value: $(POD_NAME)
            - name: SELF_ADDRESS
              value: $(POD_NAME).prod-kvorum-headless.$(POD_NAMESPACE).svc.cluster.local:8001
            - name: SELF_MACHINE
              value: $(NODE_NAME)
            - name: SELF_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            - name: RESTORE_REQUEST_FILE
              value: /etc/kvorum/desired/restore
            - name: OTEL_RESOURCE_ATTRIBUTES
              value: k8s.namespace.name=$(POD_NAMESPACE),k8s.pod.name=$(POD_NAME),k8s.node.name=$(NODE_NAME),k8s.statefulset.name=prod-kvorum,k8s.container.name=kvorum
          envFrom:
            - configMapRef:
                name: "prod-kvorum"
          ports:
            - name: http
              containerPort: 8081
            - name: grpc-peer
              containerPort: 8001
          startupProbe:
            exec:
              command: [bash, -c, "until (: >/dev/tcp/localhost/8081) 2>/dev/null; do sleep 0.1; done"]
            periodSeconds: 1
            timeoutSeconds: 60
            failureThreshold: 5
          livenessProbe:
            httpGet:
              path: /livez
              port: http
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz?startWaitMs=1500
              port: http
            failureThreshold: 2
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            preStop:
              exec:
                # Keep serving until proxies have stopped sending new connections. SIGTERM follows.
                command: [sleep, "5"]
          resources:
            limits:
              memory: 6Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - name: data
              mountPath: /var/lib/kvorum
            - name: tmp
              mountPath: /tmp
            - name: kvorum-desired
              mountPath: /etc/kvorum/desired
              readOnly: true
            - name: tls
              mountPath: /etc/kvorum/tls
              readOnly: true
            - name: users
              mountPath: /etc/kvorum/users
              readOnly: true
            - name: kvorum-peers
              mountPath: /etc/kvorum/peer-secret
              readOnly: true
      volumes:
        - name: tmp
          emptyDir:
            sizeLimit: 64Mi
        - name: kvorum-desired
          configMap:
            name: prod-kvorum-desired
        - name: tls
          secret:
            secretName: "prod-kvorum-tls"
            defaultMode: 0440
        - name: users
          secret:
            secretName: "prod-kvorum-users"
            defaultMode: 0440
        - name: kvorum-peers
          secret:
            secretName: prod-kvorum-peers
            defaultMode: 0440
  # Immutable after installation, so this must not change between chart versions.
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          app.kubernetes.io/name: "kvorum"
          app.kubernetes.io/instance: "prod"
          app.kubernetes.io/component: node
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 20Gi
---
# Source: kvorum/templates/secrets.yaml
# Lets the hook reach the API server, whose address and target port differ between clusters.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: prod-kvorum-secrets
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: secrets
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "-20"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "kvorum"
      app.kubernetes.io/instance: "prod"
      app.kubernetes.io/component: secrets
  policyTypes:
    - Ingress
    - Egress
  egress:
    - {}
---
# Source: kvorum/templates/secrets.yaml
# The account of the hook that generates the missing Secrets. It reads only those, and changes none.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: prod-kvorum-secrets
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: secrets
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "-20"
automountServiceAccountToken: false
---
# Source: kvorum/templates/secrets.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: prod-kvorum-secrets
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: secrets
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "-20"
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: ["prod-kvorum-users","prod-kvorum-tls","prod-kvorum-peers"]
    verbs: [get]
  # Kubernetes cannot restrict this verb to names.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
---
# Source: kvorum/templates/secrets.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: prod-kvorum-secrets
  namespace: "data"
  labels:
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: secrets
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "-20"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: prod-kvorum-secrets
subjects:
  - kind: ServiceAccount
    name: prod-kvorum-secrets
    namespace: "data"
---
# Source: kvorum/templates/tests/selftest.yaml
# helm test: put, get, compare-and-set, watch and delete, through the Service.
apiVersion: v1
kind: Pod
metadata:
  name: prod-kvorum-selftest
  namespace: "data"
  labels:
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: selftest
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
    instrumentation.opentelemetry.io/inject-python: "false"
spec:
  activeDeadlineSeconds: 60
  restartPolicy: Never
  serviceAccountName: "prod-kvorum"
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    fsGroup: 10001
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 10001
    runAsNonRoot: true
    runAsUser: 10001
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: selftest
      image: "kvorum:VERSION"
      imagePullPolicy: IfNotPresent
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
      args:
        - selftest
      env:
        - name: KVORUM_ENDPOINT
          value: http://prod-kvorum.data.svc:8081
        - name: KVORUM_USER
          value: jobs
        - name: KVORUM_PASSWORD_FILE
          value: /etc/kvorum/users/jobs
      resources:
        limits:
          memory: 256Mi
        requests:
          cpu: 50m
          memory: 96Mi
      volumeMounts:
        - name: tmp
          mountPath: /tmp
        - name: users
          mountPath: /etc/kvorum/users
          readOnly: true
  volumes:
    - name: tmp
      emptyDir:
        sizeLimit: 64Mi
    - name: users
      secret:
        secretName: "prod-kvorum-users"
        defaultMode: 0440
        items:
          - key: jobs
            path: jobs
---
# Source: kvorum/templates/rollout.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: prod-kvorum-pre-upgrade
  namespace: "data"
  labels:
    kvorum/hook: pre-upgrade
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: rollout
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "0"
spec:
  backoffLimit: 1
  ttlSecondsAfterFinished: 86400
  activeDeadlineSeconds: 260
  template:
    metadata:
      labels:
        app.kubernetes.io/name: "kvorum"
        app.kubernetes.io/instance: "prod"
        app.kubernetes.io/component: rollout
        kvorum/hook: pre-upgrade
      annotations:
        instrumentation.opentelemetry.io/inject-python: "false"
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: rollout
          image: "kvorum:VERSION"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          args:
            - rollout
            - before
            - --replicas
            - "3"
            - --members
            - prod-kvorum-{}.prod-kvorum-headless.data.svc.cluster.local:8001
            - --timeout
            - 240s
            - --read-replicas
            - "0"
            - --read-members
            - prod-kvorum-read-{}.prod-kvorum-read-headless.data.svc.cluster.local:8001
            - --drain
            - 10s
          env:
            - name: KVORUM_ENDPOINT
              value: http://prod-kvorum-0.prod-kvorum-headless.data.svc.cluster.local:8081,http://prod-kvorum-1.prod-kvorum-headless.data.svc.cluster.local:8081,http://prod-kvorum-2.prod-kvorum-headless.data.svc.cluster.local:8081
            - name: KVORUM_USER
              value: jobs
            - name: KVORUM_PASSWORD_FILE
              value: /etc/kvorum/users/jobs
            - name: KVORUM_ROLLOUT_WANTED
              value: CHECKSUM
            - name: KVORUM_ROLLOUT_REQUIRES
              value: users secret peer-tls
            - name: KVORUM_ROLLOUT_APPLIED
              valueFrom:
                configMapKeyRef:
                  key: pods
                  name: prod-kvorum-desired
                  optional: true
          envFrom:
            - configMapRef:
                name: prod-kvorum
                optional: true
              prefix: RUNNING_
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 96Mi
          volumeMounts:
            - name: tmp
              mountPath: /tmp
            - name: users
              mountPath: /etc/kvorum/users
              readOnly: true
      volumes:
        - name: tmp
          emptyDir:
            sizeLimit: 64Mi
        - name: users
          secret:
            secretName: "prod-kvorum-users"
            defaultMode: 0440
            items:
              - key: jobs
                path: jobs
---
# Source: kvorum/templates/rollout.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: prod-kvorum-pre-rollback
  namespace: "data"
  labels:
    kvorum/hook: pre-rollback
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: rollout
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/hook: pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "0"
spec:
  backoffLimit: 1
  ttlSecondsAfterFinished: 86400
  activeDeadlineSeconds: 260
  template:
    metadata:
      labels:
        app.kubernetes.io/name: "kvorum"
        app.kubernetes.io/instance: "prod"
        app.kubernetes.io/component: rollout
        kvorum/hook: pre-rollback
      annotations:
        instrumentation.opentelemetry.io/inject-python: "false"
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: rollout
          image: "kvorum:VERSION"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          args:
            - rollout
            - before
            - --replicas
            - "3"
            - --members
            - prod-kvorum-{}.prod-kvorum-headless.data.svc.cluster.local:8001
            - --timeout
            - 240s
            - --read-replicas
            - "0"
            - --read-members
            - prod-kvorum-read-{}.prod-kvorum-read-headless.data.svc.cluster.local:8001
            - --drain
            - 10s
            - --force
          env:
            - name: KVORUM_ENDPOINT
              value: http://prod-kvorum-0.prod-kvorum-headless.data.svc.cluster.local:8081,http://prod-kvorum-1.prod-kvorum-headless.data.svc.cluster.local:8081,http://prod-kvorum-2.prod-kvorum-headless.data.svc.cluster.local:8081
            - name: KVORUM_USER
              value: jobs
            - name: KVORUM_PASSWORD_FILE
              value: /etc/kvorum/users/jobs
            - name: KVORUM_ROLLOUT_WANTED
              value: CHECKSUM
            - name: KVORUM_ROLLOUT_REQUIRES
              value: users secret peer-tls
            - name: KVORUM_ROLLOUT_APPLIED
              valueFrom:
                configMapKeyRef:
                  key: pods
                  name: prod-kvorum-desired
                  optional: true
          envFrom:
            - configMapRef:
                name: prod-kvorum
                optional: true
              prefix: RUNNING_
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 96Mi
          volumeMounts:
            - name: tmp
              mountPath: /tmp
            - name: users
              mountPath: /etc/kvorum/users
              readOnly: true
      volumes:
        - name: tmp
          emptyDir:
            sizeLimit: 64Mi
        - name: users
          secret:
            secretName: "prod-kvorum-users"
            defaultMode: 0440
            items:
              - key: jobs
                path: jobs
---
# Source: kvorum/templates/rollout.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: prod-kvorum-post-upgrade
  namespace: "data"
  labels:
    kvorum/hook: post-upgrade
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: rollout
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "0"
spec:
  backoffLimit: 1
  ttlSecondsAfterFinished: 86400
  activeDeadlineSeconds: 290
  template:
    metadata:
      labels:
        app.kubernetes.io/name: "kvorum"
        app.kubernetes.io/instance: "prod"
        app.kubernetes.io/component: rollout
        kvorum/hook: post-upgrade
      annotations:
        instrumentation.opentelemetry.io/inject-python: "false"
    spec:
      restartPolicy: Never
      serviceAccountName: "prod-kvorum"
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: rollout
          image: "kvorum:VERSION"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          args:
            - rollout
            - after
            - --replicas
            - "3"
            - --members
            - prod-kvorum-{}.prod-kvorum-headless.data.svc.cluster.local:8001
            - --timeout
            - 270s
            - --read-replicas
            - "0"
            - --read-members
            - prod-kvorum-read-{}.prod-kvorum-read-headless.data.svc.cluster.local:8001
          env:
            - name: KVORUM_ENDPOINT
              value: http://prod-kvorum-0.prod-kvorum-headless.data.svc.cluster.local:8081,http://prod-kvorum-1.prod-kvorum-headless.data.svc.cluster.local:8081,http://prod-kvorum-2.prod-kvorum-headless.data.svc.cluster.local:8081
            - name: KVORUM_USER
              value: jobs
            - name: KVORUM_PASSWORD_FILE
              value: /etc/kvorum/users/jobs
            - name: KVORUM_ROLLOUT_WANTED
              value: CHECKSUM
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 96Mi
          volumeMounts:
            - name: tmp
              mountPath: /tmp
            - name: users
              mountPath: /etc/kvorum/users
              readOnly: true
      volumes:
        - name: tmp
          emptyDir:
            sizeLimit: 64Mi
        - name: users
          secret:
            secretName: "prod-kvorum-users"
            defaultMode: 0440
            items:
              - key: jobs
                path: jobs
---
# Source: kvorum/templates/secrets.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: prod-kvorum-secrets
  namespace: "data"
  labels:
    kvorum/hook: secrets
    helm.sh/chart: kvorum-VERSION
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/instance: "prod"
    app.kubernetes.io/component: secrets
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "VERSION"
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "-10"
spec:
  backoffLimit: 3
  ttlSecondsAfterFinished: 86400
  activeDeadlineSeconds: 280
  template:
    metadata:
      labels:
        app.kubernetes.io/name: "kvorum"
        app.kubernetes.io/instance: "prod"
        app.kubernetes.io/component: secrets
        kvorum/hook: secrets
      annotations:
        instrumentation.opentelemetry.io/inject-python: "false"
    spec:
      automountServiceAccountToken: true
      containers:
      - args:
        - rollout
        - secrets
        - --users
        - prod-kvorum-users
        - --peers
        - prod-kvorum-peers
        - --tls
        - prod-kvorum-tls
        - --host
        - '*.prod-kvorum-headless.data.svc.cluster.local'
        - --host
        - '*.prod-kvorum-headless.data.svc'
        - --host
        - prod-kvorum.data.svc.cluster.local
        - --host
        - prod-kvorum.data.svc
        - --host
        - prod-kvorum.data
        - --host
        - prod-kvorum
        - --host
        - '*.prod-kvorum-read-headless.data.svc.cluster.local'
        - --host
        - '*.prod-kvorum-read-headless.data.svc'
        - --host
        - prod-kvorum-read.data.svc.cluster.local
        - --host
        - prod-kvorum-read.data.svc
        - --host
        - prod-kvorum-read.data
        - --host
        - prod-kvorum-read
        - --host
        - localhost
        - --host
        - 127.0.0.1
        - --host
        - ::1
        - --label
        - app.kubernetes.io/component=node
        - --label
        - app.kubernetes.io/name=kvorum
        image: kvorum:VERSION
        imagePullPolicy: IfNotPresent
        name: secrets
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 50m
            memory: 96Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
      enableServiceLinks: false
      restartPolicy: Never
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: prod-kvorum-secrets
