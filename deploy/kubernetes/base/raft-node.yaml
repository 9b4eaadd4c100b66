# A patch for the four Raft clusters. The nodes of a cluster share one Secret, with a directory for each node.
- {op: add, path: /spec/replicas, value: 3}
# The first node is number 1, as in docker-compose.yaml.
- {op: add, path: /spec/ordinals, value: {start: 1}}
# No node is ready without a majority, so the pods must start together. A rolling update still replaces one at a time.
- {op: add, path: /spec/podManagementPolicy, value: Parallel}
- {op: add, path: /spec/minReadySeconds, value: 10}
- {op: add, path: /spec/template/spec/terminationGracePeriodSeconds, value: 10}
# A variable can refer only to earlier ones.
- op: add
  path: /spec/template/spec/containers/0/env/0
  value:
    name: POD_INDEX
    valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: {name: TLS_DIR, value: /run/tls/$(NODE_ID)}
# This is the default, but not in the images of 1.x, to which an overlay rolls back by their tag alone.
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: {name: RAFT_RECOVERY, value: "on"}
- op: add
  path: /spec/template/spec/containers/0/volumeMounts/-
  value: {name: data, mountPath: /data}
