# The ingress controller's namespace and labels differ between clusters, so these policies name no source.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: staff}
spec:
  podSelector: {matchLabels: {app: back-office}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: office}]
---
# cert-manager starts a pod in this namespace to answer an HTTP-01 challenge.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: acme-challenge}
spec:
  podSelector: {matchLabels: {acme.cert-manager.io/http01-solver: "true"}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 8089}]
