# The back office and the operator call every gRPC service, if only for its health. Backups need only the stored data.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: owner-to-clusters}
spec:
  podSelector: {matchExpressions: [{key: app, operator: In, values: [back-office, operator, backups]}]}
  policyTypes: [Egress]
  egress:
    - to:
        - podSelector: {matchExpressions: [{key: app, operator: In, values: [order-executor]}]}
      ports: [{port: 50051}]
    - to:
        - podSelector: {matchExpressions: [{key: app, operator: In, values: [db-node]}]}
      ports: [{port: 50052}]
    - to:
        - podSelector: {matchLabels: {participant: "true"}}
      ports: [{port: 50053}]
    - to:
        - podSelector: {matchExpressions: [{key: app, operator: In, values: [order-queue]}]}
      ports: [{port: 50054}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: clusters-from-owner}
spec:
  podSelector: {matchExpressions: [{key: app, operator: In, values: [order-executor, db-node, order-queue]}]}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {matchExpressions: [{key: app, operator: In, values: [back-office, operator, backups]}]}
      ports: [{port: grpc}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: owner-to-verification}
spec:
  podSelector: {matchExpressions: [{key: app, operator: In, values: [back-office, operator]}]}
  policyTypes: [Egress]
  egress:
    - to:
        - podSelector: {matchExpressions: [{key: app, operator: In, values: [fraud-detection]}]}
      ports: [{port: 50051}]
    - to:
        - podSelector: {matchExpressions: [{key: app, operator: In, values: [transaction-verification]}]}
      ports: [{port: 50052}]
    - to:
        - podSelector: {matchExpressions: [{key: app, operator: In, values: [suggestions]}]}
      ports: [{port: 50053}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: verification-from-owner}
spec:
  podSelector: {matchExpressions: [{key: app, operator: In, values: [fraud-detection, transaction-verification, suggestions]}]}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {matchExpressions: [{key: app, operator: In, values: [back-office, operator]}]}
      ports: [{port: grpc}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: operator-to-postgres}
spec:
  podSelector: {matchExpressions: [{key: app, operator: In, values: [operator, backups]}]}
  policyTypes: [Egress]
  egress:
    - to:
        - podSelector: {matchExpressions: [{key: app, operator: In, values: [postgres]}]}
      ports: [{port: 5432}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: operator-to-orchestrator}
spec:
  podSelector: {matchLabels: {app: operator}}
  policyTypes: [Egress]
  egress:
    - to:
        - podSelector: {matchExpressions: [{key: app, operator: In, values: [orchestrator]}]}
      ports: [{port: 5000}]
