# While machines are drained, at most one pod of each Raft cluster is unavailable.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: order-queue}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: order-queue}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: order-executor}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: order-executor}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: db-node}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: db-node}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: orchestrator}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: orchestrator}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: frontend}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: frontend}}
