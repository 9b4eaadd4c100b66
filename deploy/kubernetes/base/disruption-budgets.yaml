# While machines are drained, at most one pod of each replicated workload is unavailable.
apiVersion: v1
kind: List
x-shared: &budget {apiVersion: policy/v1, kind: PodDisruptionBudget}
items:
  - <<: *budget
    metadata: {name: order-queue}
    spec: {maxUnavailable: 1, selector: {matchLabels: {app: order-queue}}}
  - <<: *budget
    metadata: {name: order-executor}
    spec: {maxUnavailable: 1, selector: {matchLabels: {app: order-executor}}}
  - <<: *budget
    metadata: {name: db-node}
    spec: {maxUnavailable: 1, selector: {matchLabels: {app: db-node}}}
  - <<: *budget
    metadata: {name: payment}
    spec: {maxUnavailable: 1, selector: {matchLabels: {app: payment}}}
  - <<: *budget
    metadata: {name: orchestrator}
    spec: {maxUnavailable: 1, selector: {matchLabels: {app: orchestrator}}}
  - <<: *budget
    metadata: {name: transaction-verification}
    spec: {maxUnavailable: 1, selector: {matchLabels: {app: transaction-verification}}}
  - <<: *budget
    metadata: {name: fraud-detection}
    spec: {maxUnavailable: 1, selector: {matchLabels: {app: fraud-detection}}}
  - <<: *budget
    metadata: {name: suggestions}
    spec: {maxUnavailable: 1, selector: {matchLabels: {app: suggestions}}}
  - <<: *budget
    metadata: {name: frontend}
    spec: {maxUnavailable: 1, selector: {matchLabels: {app: frontend}}}
