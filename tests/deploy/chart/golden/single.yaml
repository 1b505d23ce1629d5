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
  DATA_DIR: /var/lib/kvorum
  LISTEN_ADDRESS: 0.0.0.0:8001
  OTHER_NODES: prod-kvorum-0.prod-kvorum-headless.data.svc.cluster.local:8001
  PEER_ALIAS: '{}-peer.data.svc.cluster.local.'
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
  restore: ""
  restore-job: "{\"apiVersion\":\"batch/v1\",\"kind\":\"Job\",\"metadata\":{\"annotations\":{\"kvorum/backup-claim\":\"\"},\"labels\":{\"app.kubernetes.io/component\":\"restore\",\"app.kubernetes.io/name\":\"kvorum\"},\"name\":\"prod-kvorum-restore\",\"namespace\":\"data\"},\"spec\":{\"backoffLimit\":6,\"podFailurePolicy\":{\"rules\":[{\"action\":\"FailJob\",\"onExitCodes\":{\"operator\":\"In\",\"values\":[1,2]},\"onPodConditions\":[]}]},\"template\":{\"metadata\":{\"annotations\":{\"instrumentation.opentelemetry.io/inject-python\":\"false\"},\"labels\":{\"app.kubernetes.io/component\":\"restore\",\"app.kubernetes.io/instance\":\"prod\",\"app.kubernetes.io/name\":\"kvorum\"}},\"spec\":{\"affinity\":{\"podAffinity\":{\"preferredDuringSchedulingIgnoredDuringExecution\":[{\"podAffinityTerm\":{\"labelSelector\":{\"matchExpressions\":[{\"key\":\"app.kubernetes.io/component\",\"operator\":\"In\",\"values\":[\"backup\",\"restore\"]}],\"matchLabels\":{\"app.kubernetes.io/instance\":\"prod\",\"app.kubernetes.io/name\":\"kvorum\"}},\"topologyKey\":\"kubernetes.io/hostname\"},\"weight\":100}]}},\"automountServiceAccountToken\":false,\"containers\":[{\"args\":[\"rollout\",\"restore\",\"--timeout\",\"3600s\",\"--replicas\",\"1\",\"--members\",\"prod-kvorum-{}.prod-kvorum-headless.data.svc.cluster.local:8001\"],\"env\":[{\"name\":\"POD_NAME\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"metadata.name\"}}},{\"name\":\"POD_NAMESPACE\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"metadata.namespace\"}}},{\"name\":\"NODE_NAME\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"spec.nodeName\"}}},{\"name\":\"SELF_ID\",\"value\":\"$(POD_NAME)\"},{\"name\":\"SELF_ADDRESS\",\"value\":\"$(POD_NAME).prod-kvorum-headless.$(POD_NAMESPACE).svc.cluster.local:8001\"},{\"name\":\"SELF_MACHINE\",\"value\":\"$(NODE_NAME)\"},{\"name\":\"SELF_ZONE\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"metadata.labels['topology.kubernetes.io/zone']\"}}},{\"name\":\"RESTORE_REQUEST_FILE\",\"value\":\"/etc/kvorum/desired/restore\"},{\"name\":\"OTEL_RESOURCE_ATTRIBUTES\",\"value\":\"k8s.namespace.name=$(POD_NAMESPACE),k8s.pod.name=$(POD_NAME),k8s.node.name=$(NODE_NAME),k8s.statefulset.name=prod-kvorum,k8s.container.name=kvorum\"},{\"name\":\"KVORUM_RESTORE_JOB\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"metadata.labels['batch.kubernetes.io/controller-uid']\"}}}],\"envFrom\":[{\"configMapRef\":{\"name\":\"prod-kvorum\"}}],\"image\":\"kvorum:VERSION\",\"imagePullPolicy\":\"IfNotPresent\",\"name\":\"restore\",\"resources\":{\"limits\":{\"memory\":\"3Gi\"},\"requests\":{\"cpu\":\"100m\",\"memory\":\"256Mi\"}},\"securityContext\":{\"allowPrivilegeEscalation\":false,\"capabilities\":{\"drop\":[\"ALL\"]},\"readOnlyRootFilesystem\":true},\"volumeMounts\":[{\"mountPath\":\"/etc/kvorum/desired\",\"name\":\"node-kvorum-desired\",\"readOnly\":true},{\"mountPath\":\"/tmp\",\"name\":\"node-tmp\"},{\"mountPath\":\"/var/lib/kvorum\",\"name\":\"node-data\"}]}],\"enableServiceLinks\":false,\"restartPolicy\":\"Never\",\"securityContext\":{\"fsGroup\":10001,\"fsGroupChangePolicy\":\"OnRootMismatch\",\"runAsGroup\":10001,\"runAsNonRoot\":true,\"runAsUser\":10001,\"seccompProfile\":{\"type\":\"RuntimeDefault\"}},\"serviceAccountName\":\"default\",\"terminationGracePeriodSeconds\":300,\"volumes\":[{\"configMap\":{\"name\":\"prod-kvorum-desired\"},\"name\":\"node-kvorum-desired\"},{\"emptyDir\":{\"sizeLimit\":\"64Mi\"},\"name\":\"node-tmp\"},{\"emptyDir\":{},\"name\":\"node-data\"}]}},\"ttlSecondsAfterFinished\":604800}}"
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
        checksum/config: d2d9132ba02716ba1c7cc0dbb76d4b028dec4a5fd27bdad9fde2fe3ddbc8dbef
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
