---
# Source: kvorum/templates/networkpolicy.yaml
# Who may talk to the nodes, and to whom they talk. The kubelet's probes pass in any case. Ports are
# numbers: not every network plug-in looks names up in the pods that traffic goes to.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: store
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: kvorum
      app.kubernetes.io/instance: prod
      app.kubernetes.io/component: node
  policyTypes:
    - Ingress
    - Egress
  ingress:
    # Only nodes replicate.
    - ports:
        - port: 8001
          protocol: TCP
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: kvorum
              app.kubernetes.io/instance: prod
              app.kubernetes.io/component: node
    # Clients, and Prometheus, which scrapes the same port.
    - ports:
        - port: 8081
          protocol: TCP
  egress:
    # Names: to anywhere, because a cache on the machine has no pod that could be selected.
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
        # OpenShift's name servers listen there, and policies see the port behind the Service.
        - port: 5353
          protocol: UDP
        - port: 5353
          protocol: TCP
    # Each other; http for commands that somebody runs in a pod by hand.
    - ports:
        - port: 8001
          protocol: TCP
        - port: 8081
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: kvorum
              app.kubernetes.io/instance: prod
              app.kubernetes.io/component: node
---
# Source: kvorum/templates/networkpolicy.yaml
# The jobs of this release: nobody talks to them, and they talk to the nodes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: store-jobs
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: jobs
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: kvorum
      app.kubernetes.io/instance: prod
    matchExpressions:
      - key: app.kubernetes.io/component
        operator: In
        values: [rollout, selftest, backup]
  policyTypes:
    - Ingress
    - Egress
  egress:
    # Names: to anywhere, because a cache on the machine has no pod that could be selected.
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
        # OpenShift's name servers listen there, and policies see the port behind the Service.
        - port: 5353
          protocol: UDP
        - port: 5353
          protocol: TCP
    - ports:
        - port: 8081
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: kvorum
              app.kubernetes.io/instance: prod
              app.kubernetes.io/component: node
---
# Source: kvorum/templates/poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: store
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels:
      app.kubernetes.io/name: kvorum
      app.kubernetes.io/instance: prod
      app.kubernetes.io/component: node
---
# Source: kvorum/templates/serviceaccount.yaml
# An identity without a token: nothing in these pods talks to the Kubernetes API.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: store
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
automountServiceAccountToken: false
---
# Source: kvorum/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: store
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
data:
  DATA_DIR: /var/lib/kvorum
  LISTEN_ADDRESS: '[::]:8001'
  OTHER_NODES: store-0.store-headless.data.svc.cluster.local:8001,store-1.store-headless.data.svc.cluster.local:8001,store-2.store-headless.data.svc.cluster.local:8001
  PEER_ALIAS: '{}-peer.data.svc.cluster.local.'
  REST_ADDRESS: '[::]:8081'
---
# Source: kvorum/templates/configmap.yaml
# Stays with the claims: whoever installs over them has to know how many nodes the cluster had.
apiVersion: v1
kind: ConfigMap
metadata:
  name: store-cluster
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/resource-policy: keep
data:
  replicaCount: "3"
---
# Source: kvorum/templates/backup.yaml
# Outlives the release: the backups of a cluster that was removed by mistake are the ones that count.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: store-backup
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: backup
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
  annotations:
    example.com/tier: cold
    helm.sh/resource-policy: keep
spec:
  accessModes:
    - ReadWriteOnce
  storageClassName: "cheap"
  resources:
    requests:
      storage: 50Gi
---
# Source: kvorum/templates/service-headless.yaml
# The names of the pods, for the nodes themselves and for Prometheus: unready ones included, because
# nodes must find each other before any of them can be ready.
apiVersion: v1
kind: Service
metadata:
  name: store-headless
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    kvorum/scrape: store
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    # Not grpc: with tls.peers it is TLS that a service mesh sees.
    - name: grpc-peer
      port: 8001
      targetPort: grpc-peer
      appProtocol: tcp
    - name: http
      port: 8081
      targetPort: http
      appProtocol: http
  selector:
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: node
---
# Source: kvorum/templates/service-peers.yaml
# A fixed IP address at which the other nodes reach this voter (PEER_ALIAS).
apiVersion: v1
kind: Service
metadata:
  name: store-0-peer
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
spec:
  publishNotReadyAddresses: true
  ports:
    - name: grpc-peer
      port: 8001
      targetPort: grpc-peer
      appProtocol: tcp
  selector:
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: node
    statefulset.kubernetes.io/pod-name: store-0
---
# Source: kvorum/templates/service-peers.yaml
# A fixed IP address at which the other nodes reach this voter (PEER_ALIAS).
apiVersion: v1
kind: Service
metadata:
  name: store-1-peer
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
spec:
  publishNotReadyAddresses: true
  ports:
    - name: grpc-peer
      port: 8001
      targetPort: grpc-peer
      appProtocol: tcp
  selector:
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: node
    statefulset.kubernetes.io/pod-name: store-1
---
# Source: kvorum/templates/service-peers.yaml
# A fixed IP address at which the other nodes reach this voter (PEER_ALIAS).
apiVersion: v1
kind: Service
metadata:
  name: store-2-peer
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
spec:
  publishNotReadyAddresses: true
  ports:
    - name: grpc-peer
      port: 8001
      targetPort: grpc-peer
      appProtocol: tcp
  selector:
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: node
    statefulset.kubernetes.io/pod-name: store-2
---
# Source: kvorum/templates/service.yaml
# For clients: any pod that is ready serves everything.
apiVersion: v1
kind: Service
metadata:
  name: store
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
spec:
  type: NodePort
  ports:
    - name: http
      port: 8081
      targetPort: http
      appProtocol: http
      nodePort: 30081
  selector:
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: node
---
# Source: kvorum/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: store
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: node
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
  annotations:
    kvorum/founding-replicas: "3"
    kvorum/members: store-{}.store-headless.data.svc.cluster.local:8001
spec:
  serviceName: store-headless
  replicas: 3
  # All at once: a node is ready when a majority runs, so one after the other would never begin.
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
      app.kubernetes.io/name: kvorum
      app.kubernetes.io/instance: prod
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kvorum
        app.kubernetes.io/instance: prod
        app.kubernetes.io/component: node
      annotations:
        # A changed setting restarts the pods, one at a time.
        checksum/config: e9435fdde24844353af61b1e92093c7fa1138c95cf399b03ebe4fa3eb02dbb44
    spec:
      serviceAccountName: store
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
          # A machine that takes no pods (control plane, cordoned, down) does not count as an empty place.
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kvorum
              app.kubernetes.io/instance: prod
              app.kubernetes.io/component: node
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          # A machine that takes no pods (control plane, cordoned, down) does not count as an empty place.
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kvorum
              app.kubernetes.io/instance: prod
              app.kubernetes.io/component: node
      terminationGracePeriodSeconds: 30
      containers:
        - name: kvorum
          image: "kvorum:0.5.0"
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
              value: $(POD_NAME).store-headless.$(POD_NAMESPACE).svc.cluster.local:8001
            - name: OTEL_RESOURCE_ATTRIBUTES
              value: "k8s.namespace.name=$(POD_NAMESPACE),k8s.pod.name=$(POD_NAME),k8s.node.name=$(NODE_NAME),k8s.statefulset.name=store,k8s.container.name=kvorum"
          envFrom:
            - configMapRef:
                name: store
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
                # Until every proxy has heard that no new connection belongs here; then SIGTERM.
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
            - name: tls
              mountPath: /etc/kvorum/tls
              readOnly: true
      volumes:
        - name: tmp
          emptyDir:
            sizeLimit: 64Mi
        - name: tls
          secret:
            secretName: store-tls
            defaultMode: 0440
  # Immutable once installed: nothing in here may change with a version of the chart.
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          app.kubernetes.io/name: kvorum
          app.kubernetes.io/instance: prod
          app.kubernetes.io/component: node
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 20Gi
---
# Source: kvorum/templates/backup.yaml
apiVersion: batch/v1
kind: CronJob
metadata:
  name: store-backup
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: backup
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
spec:
  schedule: "17 3 * * *"
  suspend: true
  concurrencyPolicy: Forbid
  # A run that was missed for longer than this is left out; without it 100 missed ones stop all.
  startingDeadlineSeconds: 1800
  successfulJobsHistoryLimit: 3
  failedJobsHistoryLimit: 3
  jobTemplate:
    metadata:
      labels:
        app.kubernetes.io/name: kvorum
        app.kubernetes.io/instance: prod
        app.kubernetes.io/component: backup
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 3600
      template:
        metadata:
          labels:
            app.kubernetes.io/name: kvorum
            app.kubernetes.io/instance: prod
            app.kubernetes.io/component: backup
        spec:
          restartPolicy: Never
          serviceAccountName: store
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
            - name: backup
              image: "kvorum:0.5.0"
              imagePullPolicy: IfNotPresent
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop:
                  - ALL
                readOnlyRootFilesystem: true
              args:
                - backup
                - /backups
                - --keep
                - "14"
                - --prefix
                - store
              env:
                - name: KVORUM_ENDPOINT
                  value: "http://store.data.svc:8081"
              resources:
                limits:
                  memory: 3Gi
                requests:
                  cpu: 100m
                  memory: 256Mi
              volumeMounts:
                - name: tmp
                  mountPath: /tmp
                - mountPath: /backups
                  name: backups
          volumes:
            - name: tmp
              emptyDir:
                sizeLimit: 64Mi
            - name: backups
              persistentVolumeClaim:
                claimName: store-backup
---
# Source: kvorum/templates/tests/selftest.yaml
# helm test: put, get, compare-and-set, watch and delete, through the Service.
apiVersion: v1
kind: Pod
metadata:
  name: store-selftest
  namespace: data
  labels:
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: selftest
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  activeDeadlineSeconds: 60
  restartPolicy: Never
  serviceAccountName: store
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
      image: "kvorum:0.5.0"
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
          value: "http://store.data.svc:8081"
      resources:
        limits:
          memory: 256Mi
        requests:
          cpu: 50m
          memory: 96Mi
      volumeMounts:
        - name: tmp
          mountPath: /tmp
  volumes:
    - name: tmp
      emptyDir:
        sizeLimit: 64Mi
---
# Source: kvorum/templates/rollout.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: store-pre-upgrade
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: rollout
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
    helm.sh/hook-weight: "0"
spec:
  backoffLimit: 1
  activeDeadlineSeconds: 260
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kvorum
        app.kubernetes.io/instance: prod
        app.kubernetes.io/component: rollout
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
          image: "kvorum:0.5.0"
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
            - store-{}.store-headless.data.svc.cluster.local:8001
            - --timeout
            - 240s
          env:
            - name: KVORUM_ENDPOINT
              value: "http://store-0.store-headless.data.svc.cluster.local:8081,http://store-1.store-headless.data.svc.cluster.local:8081,http://store-2.store-headless.data.svc.cluster.local:8081"
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 96Mi
          volumeMounts:
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir:
            sizeLimit: 64Mi
---
# Source: kvorum/templates/rollout.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: store-pre-rollback
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: rollout
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/hook: pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
    helm.sh/hook-weight: "0"
spec:
  backoffLimit: 1
  activeDeadlineSeconds: 260
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kvorum
        app.kubernetes.io/instance: prod
        app.kubernetes.io/component: rollout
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
          image: "kvorum:0.5.0"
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
            - store-{}.store-headless.data.svc.cluster.local:8001
            - --timeout
            - 240s
            - --force
          env:
            - name: KVORUM_ENDPOINT
              value: "http://store-0.store-headless.data.svc.cluster.local:8081,http://store-1.store-headless.data.svc.cluster.local:8081,http://store-2.store-headless.data.svc.cluster.local:8081"
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 96Mi
          volumeMounts:
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir:
            sizeLimit: 64Mi
---
# Source: kvorum/templates/rollout.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: store-post-upgrade
  namespace: data
  labels:
    helm.sh/chart: kvorum-0.5.0
    app.kubernetes.io/name: kvorum
    app.kubernetes.io/instance: prod
    app.kubernetes.io/component: rollout
    app.kubernetes.io/part-of: kvorum
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
    helm.sh/hook-weight: "0"
spec:
  backoffLimit: 1
  activeDeadlineSeconds: 290
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kvorum
        app.kubernetes.io/instance: prod
        app.kubernetes.io/component: rollout
    spec:
      restartPolicy: Never
      serviceAccountName: store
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
          image: "kvorum:0.5.0"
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
            - store-{}.store-headless.data.svc.cluster.local:8001
            - --timeout
            - 270s
          env:
            - name: KVORUM_ENDPOINT
              value: "http://store-0.store-headless.data.svc.cluster.local:8081,http://store-1.store-headless.data.svc.cluster.local:8081,http://store-2.store-headless.data.svc.cluster.local:8081"
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 96Mi
          volumeMounts:
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir:
            sizeLimit: 64Mi
