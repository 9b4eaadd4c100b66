# A patch for every Deployment. Its pods leave a machine 10 s after Kubernetes has marked it as dead, instead of 300 s.
- op: add
  path: /spec/template/spec/tolerations
  value:
    - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
    - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
