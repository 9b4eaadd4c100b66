# While machines are drained, at most one pod of each replicated workload is unavailable.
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
metadata: {name: payment}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: payment}}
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
metadata: {name: transaction-verification}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: transaction-verification}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: fraud-detection}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: fraud-detection}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: suggestions}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: suggestions}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: frontend}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: frontend}}
