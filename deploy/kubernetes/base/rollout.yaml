# A patch for the Deployments that serve requests.

# 50% is rounded down. A single replica therefore stops only when its successor is ready. Of two replicas, one may stop
# first, which frees a machine for the new pod if replicas must not share one.
- op: add
  path: /spec/strategy
  value: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 50%}}
# Callers find replicas through DNS, which caches for up to 30 s. They must know the new pod before the last old one stops.
- {op: add, path: /spec/minReadySeconds, value: 40}
# A pod keeps serving for 5 s while it is removed from its Services. Requests in progress then get another 10 s.
- op: add
  path: /spec/template/spec/containers/0/lifecycle
  value: {preStop: {sleep: {seconds: 5}}}
- {op: add, path: /spec/template/spec/terminationGracePeriodSeconds, value: 15}
