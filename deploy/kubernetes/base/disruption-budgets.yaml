# While machines are drained, at most one pod of each replicated workload is unavailable.
apiVersion: v1
kind: List
x-shared:
  - &budget {apiVersion: policy/v1, kind: PodDisruptionBudget}
  # By default, a pod that is not ready blocks a drain while the budget is exceeded, although it serves nobody.
  - &limits {maxUnavailable: 1, unhealthyPodEvictionPolicy: AlwaysAllow}
items:
  - <<: *budget
    metadata: {name: order-queue}
    spec: {<<: *limits, selector: {matchLabels: {app: order-queue}}}
  - <<: *budget
    metadata: {name: order-executor}
    spec: {<<: *limits, selector: {matchLabels: {app: order-executor}}}
  - <<: *budget
    metadata: {name: db-node}
    spec: {<<: *limits, selector: {matchLabels: {app: db-node}}}
  - <<: *budget
    metadata: {name: payment}
    spec: {<<: *limits, selector: {matchLabels: {app: payment}}}
  - <<: *budget
    metadata: {name: orchestrator}
    spec: {<<: *limits, selector: {matchLabels: {app: orchestrator}}}
  - <<: *budget
    metadata: {name: transaction-verification}
    spec: {<<: *limits, selector: {matchLabels: {app: transaction-verification}}}
  - <<: *budget
    metadata: {name: fraud-detection}
    spec: {<<: *limits, selector: {matchLabels: {app: fraud-detection}}}
  - <<: *budget
    metadata: {name: suggestions}
    spec: {<<: *limits, selector: {matchLabels: {app: suggestions}}}
  - <<: *budget
    metadata: {name: frontend}
    spec: {<<: *limits, selector: {matchLabels: {app: frontend}}}
