# These restrictions apply to every pod, like x-contained in docker-compose.yaml.
- op: add
  path: /spec/template/spec/automountServiceAccountToken
  value: false
# Otherwise Kubernetes adds variables for each Service, and some have the names of our settings.
- op: add
  path: /spec/template/spec/enableServiceLinks
  value: false
- op: add
  path: /spec/template/spec/securityContext
  value:
    runAsNonRoot: true
    runAsUser: 10001
    runAsGroup: 10001
    fsGroup: 10001
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
- op: add
  path: /spec/template/spec/containers/0/securityContext
  value:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities: {drop: [ALL]}
- op: add
  path: /spec/template/spec/volumes/-
  value: {name: tmp, emptyDir: {medium: Memory, sizeLimit: 32Mi}}
- op: add
  path: /spec/template/spec/containers/0/volumeMounts/-
  value: {name: tmp, mountPath: /tmp}
