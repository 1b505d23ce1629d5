# Deploy with `kubectl apply -k .`, after the steps in README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: shop
resources:
  - deployment.yaml
configMapGenerator:
  # Its name gets a hash, so an edited schema replaces the pods. The sidecar reads it only once.
  - name: greeter
    files: [server.mjs, schema.json]
