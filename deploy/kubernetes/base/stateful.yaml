# A patch for every StatefulSet.

# ReadWriteOncePod would need a CSI driver. ReadWriteOnce lets two pods on one machine mount a volume, so each process
# locks its data.
- op: add
  path: /spec/volumeClaimTemplates
  value:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
# These pods stay on a dead machine. Eviction would not move them: a local volume cannot follow, and even with a network
# volume, a StatefulSet waits until the machine confirms that the pod has stopped. The taint
# node.kubernetes.io/out-of-service, which they do not tolerate, moves them (docs/operate/kubernetes.md).
- op: add
  path: /spec/template/spec/tolerations
  value:
    - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute}
    - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute}
