# The server may be anywhere, inside or outside the cluster. Patch this policy to name its addresses, or another port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: external-postgres}
spec:
  podSelector: {matchExpressions: [{key: app, operator: In, values: [order-queue, suggestions, operator, backups]}]}
  policyTypes: [Egress]
  egress:
    - ports: [{port: 5432}]
