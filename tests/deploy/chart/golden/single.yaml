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
  OTHER_NODES: prod-kvorum-0.prod-kvorum-headless.data.svc.cluster.local:8001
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
  restore-job: "{\"apiVersion\":\"batch/v1\",\"kind\":\"Job\",\"metadata\":{\"annotations\":{\"kvorum/backup-claim\":\"\"},\"labels\":{\"app.kubernetes.io/component\":\"restore\",\"app.kubernetes.io/name\":\"kvorum\"},\"name\":\"prod-kvorum-restore\",\"namespace\":\"data\"},\"spec\":{\"backoffLimit\":6,\"podFailurePolicy\":{\"rules\":[{\"action\":\"FailJob\",\"onExitCodes\":{\"operator\":\"In\",\"values\":[1,2]},\"onPodConditions\":[]}]},\"template\":{\"metadata\":{\"annotations\":{\"instrumentation.opentelemetry.io/inject-python\":\"false\"},\"labels\":{\"app.kubernetes.io/component\":\"restore\",\"app.kubernetes.io/instance\":\"prod\",\"app.kubernetes.io/name\":\"kvorum\"}},\"spec\":{\"affinity\":{\"podAffinity\":{\"preferredDuringSchedulingIgnoredDuringExecution\":[{\"podAffinityTerm\":{\"labelSelector\":{\"matchExpressions\":[{\"key\":\"app.kubernetes.io/component\",\"operator\":\"In\",\"values\":[\"backup\",\"restore\"]}],\"matchLabels\":{\"app.kubernetes.io/instance\":\"prod\",\"app.kubernetes.io/name\":\"kvorum\"}},\"topologyKey\":\"kubernetes.io/hostname\"},\"weight\":100}]}},\"automountServiceAccountToken\":false,\"containers\":[{\"args\":[\"rollout\",\"restore\",\"--timeout\",\"3600s\",\"--replicas\",\"1\",\"--members\",\"prod-kvorum-{}.prod-kvorum-headless.data.svc.cluster.local:8001\"],\"env\":[{\"name\":\"POD_NAME\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"metadata.name\"}}},{\"name\":\"POD_NAMESPACE\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"metadata.namespace\"}}},{\"name\":\"NODE_NAME\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"spec.nodeName\"}}},{\"name\":\"SELF_ID\",\"value\":\"$(POD_NAME)\"},{\"name\":\"SELF_ADDRESS\",\"value\":\"$(POD_NAME).prod-kvorum-headless.$(POD_NAMESPACE).svc.cluster.local:8001\"},{\"name\":\"SELF_MACHINE\",\"value\":\"$(NODE_NAME)\"},{\"name\":\"SELF_ZONE\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"metadata.labels['topology.kubernetes.io/zone']\"}}},{\"name\":\"RESTORE_REQUEST_FILE\",\"value\":\"/etc/kvorum/desired/restore\"},{\"name\":\"OTEL_RESOURCE_ATTRIBUTES\",\"value\":\"k8s.namespace.name=$(POD_NAMESPACE),k8s.pod.name=$(POD_NAME),k8s.node.name=$(NODE_NAME),k8s.statefulset.name=prod-kvorum,k8s.container.name=kvorum\"},{\"name\":\"KVORUM_RESTORE_JOB\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"metadata.labels['batch.kubernetes.io/controller-uid']\"}}}],\"envFrom\":[{\"configMapRef\":{\"name\":\"prod-kvorum\"}}],\"image\":\"kvorum:VERSION\",\"imagePullPolicy\":\"IfNotPresent\",\"name\":\"restore\",\"resources\":{\"limits\":{\"memory\":\"3Gi\"},\"requests\":{\"cpu\":\"100m\",\"memory\":\"256Mi\"}},\"securityContext\":{\"allowPrivilegeEscalation\":false,\"capabilities\":{\"drop\":[\"ALL\"]},\"readOnlyRootFilesystem\":true},\"volumeMounts\":[{\"mountPath\":\"/etc/kvorum/desired\",\"name\":\"node-kvorum-desired\",\"readOnly\":true},{\"mountPath\":\"/etc/kvorum/peer-secret\",\"name\":\"node-kvorum-peers\",\"readOnly\":true},{\"mountPath\":\"/etc/kvorum/tls\",\"name\":\"node-tls\",\"readOnly\":true},{\"mountPath\":\"/etc/kvorum/users\",\"name\":\"node-users\",\"readOnly\":true},{\"mountPath\":\"/tmp\",\"name\":\"node-tmp\"},{\"mountPath\":\"/var/lib/kvorum\",\"name\":\"node-data\"}]}],\"enableServiceLinks\":false,\"restartPolicy\":\"Never\",\"securityContext\":{\"fsGroup\":10001,\"fsGroupChangePolicy\":\"OnRootMismatch\",\"runAsGroup\":10001,\"runAsNonRoot\":true,\"runAsUser\":10001,\"seccompProfile\":{\"type\":\"RuntimeDefault\"}},\"serviceAccountName\":\"default\",\"terminationGracePeriodSeconds\":300,\"volumes\":[{\"configMap\":{\"name\":\"prod-kvorum-desired\"},\"name\":\"node-kvorum-desired\"},{\"name\":\"node-kvorum-peers\",\"secret\":{\"defaultMode\":288,\"secretName\":\"prod-kvorum-peers\"}},{\"name\":\"node-tls\",\"secret\":{\"defaultMode\":288,\"secretName\":\"prod-kvorum-tls\"}},{\"name\":\"node-users\",\"secret\":{\"defaultMode\":288,\"secretName\":\"prod-kvorum-users\"}},{\"emptyDir\":{\"sizeLimit\":\"64Mi\"},\"name\":\"node-tmp\"},{\"emptyDir\":{},\"name\":\"node-data\"}]}},\"ttlSecondsAfterFinished\":604800}}"
  pods: "CHECKSUM"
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
  replicas: 1
  # Start all pods together. A node is ready only with a quorum, so an ordered start would deadlock.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  revisionHistoryLimit: 10
  updateStrategy:
    rollingUpdate:
      partition: 0
    type: RollingUpdate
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
      serviceAccountName: "default"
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
        - name: data
          emptyDir:
            sizeLimit: 20Gi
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
