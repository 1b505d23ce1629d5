# The shop on Kubernetes. It logs in with its service account, so it needs no Secret.
#
# This assumes the release `kvorum` in the namespace `kvorum`, with TLS and these values:
#
#   auth:
#     applications:
#       shop: {serviceAccount: shop/web, readWrite: [shop/], locks: true}
#
# Copy the release's CA certificate, which is public, into the shop's namespace, and deploy:
#
#   kubectl create namespace shop
#   kubectl -n kvorum get secret kvorum-tls -o jsonpath='{.data.ca\.crt}' | base64 -d > ca.crt
#   kubectl -n shop create configmap kvorum-ca --from-file ca.crt
#   kubectl apply -f kubernetes.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: web
  namespace: shop
automountServiceAccountToken: false # The shop does not use the Kubernetes API.
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: shop
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: web
  template:
    metadata:
      labels:
        app.kubernetes.io/name: web
    spec:
      serviceAccountName: web
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: web
          image: registry.example/shop:1 # your image with shop.py and its dependencies
          command: [uvicorn, "shop:create_app", --factory, --host, 0.0.0.0, --port, "8000"]
          ports:
            - name: http
              containerPort: 8000
          env:
            - name: KVORUM_ENDPOINT
              value: https://kvorum.kvorum.svc:8081
            - name: KVORUM_CACERT
              value: /var/run/kvorum/ca.crt
            - name: KVORUM_TOKEN_FILE
              value: /var/run/kvorum/token
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
          volumeMounts:
            # Do not use subPath: Kubernetes would stop updating the files.
            - name: kvorum
              mountPath: /var/run/kvorum
              readOnly: true
      volumes:
        - name: kvorum
          projected:
            sources:
              - serviceAccountToken:
                  path: token
                  audience: kvorum # auth.oidc.audience
                  expirationSeconds: 3600
              - configMap:
                  name: kvorum-ca
