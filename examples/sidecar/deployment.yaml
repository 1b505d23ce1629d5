# A Node.js service with `kvorum mirror` as a native sidecar, which needs Kubernetes 1.29.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: greeter
automountServiceAccountToken: false # Neither container uses the Kubernetes API.
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: greeter
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: greeter
  template:
    metadata:
      labels:
        app.kubernetes.io/name: greeter
    spec:
      serviceAccountName: greeter
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001 # for both containers, because only its owner can read the file
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        - name: mirror
          image: registry.example/kvorum # the image of your nodes
          restartPolicy: Always # This makes it a sidecar, which runs as long as the pod.
          args: [mirror, greeter/, /run/settings/settings.json, --schema, /app/schema.json]
          env:
            - name: KVORUM_ENDPOINT
              value: https://kvorum.kvorum.svc:8081
            - name: KVORUM_CACERT
              value: /run/kvorum/ca.crt
            - name: KVORUM_TOKEN_FILE
              value: /run/kvorum/token
          # The service starts when there are valid settings. There is no other probe, because an
          # outage of kvorum must not affect a running pod.
          startupProbe:
            exec:
              command: [test, -e, /run/settings/settings.json]
            periodSeconds: 1
            failureThreshold: 300
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: { memory: 128Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          # Do not use subPath: a container would keep seeing the first version of each file.
          volumeMounts:
            - { name: settings, mountPath: /run/settings }
            - { name: app, mountPath: /app, readOnly: true }
            - { name: kvorum, mountPath: /run/kvorum, readOnly: true }
      containers:
        - name: web
          image: docker.io/library/node:26-slim
          command: [node, /app/server.mjs]
          env:
            - name: SETTINGS_FILE
              value: /run/settings/settings.json
          ports:
            - name: http
              containerPort: 8000
          readinessProbe:
            tcpSocket:
              port: http
            periodSeconds: 2
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - { name: settings, mountPath: /run/settings, readOnly: true }
            - { name: app, mountPath: /app, readOnly: true }
      volumes:
        - name: settings
          emptyDir:
            medium: Memory # Settings can contain secrets.
        - name: app
          configMap:
            name: greeter
        - name: kvorum
          projected:
            sources:
              - serviceAccountToken:
                  path: token
                  audience: kvorum # auth.oidc.audience
                  expirationSeconds: 3600
              - configMap:
                  name: kvorum-ca
