# A patch for the pods that run the command `bookstore`, like `operator` in docker-compose.yaml.

# The pod's pause process becomes process 1, and reaps the orphans of `kubectl exec`.
- {op: add, path: /spec/template/spec/shareProcessNamespace, value: true}
- {op: add, path: /spec/template/spec/terminationGracePeriodSeconds, value: 10}
- op: add
  path: /spec/template/spec/containers/0/envFrom/-
  value: {configMapRef: {name: backups}}
- op: add
  path: /spec/template/spec/containers/0/env
  value:
    - {name: REMOTE_SHOP, value: "on"}
    - {name: ORCHESTRATOR, value: "orchestrator:5000"}
    - {name: TLS_DIR, value: /run/tls}
    - {name: ORDER_ID_KEY_FILE, value: /run/secrets/order_id_key}
    - {name: DATABASE_URL_FILE, value: /run/secrets/database_url}
    - {name: LOGNAME, value: operator}
    # The default of --data-dir becomes /run/bookstore.
    - {name: XDG_DATA_HOME, value: /run}
- op: add
  path: /spec/template/spec/containers/0/resources
  value:
    requests: {cpu: 10m, memory: 64Mi}
    limits: {cpu: "1", memory: 1024Mi}
- op: add
  path: /spec/template/spec/containers/0/volumeMounts/-
  value: {name: tls, mountPath: /run/tls, readOnly: true}
- op: add
  path: /spec/template/spec/containers/0/volumeMounts/-
  value: {name: secrets, mountPath: /run/secrets, readOnly: true}
# Commands write packing slips to the data directory, and a backup reads the keys from there.
- op: add
  path: /spec/template/spec/containers/0/volumeMounts/-
  value: {name: data-directory, mountPath: /run/bookstore}
- op: add
  path: /spec/template/spec/containers/0/volumeMounts/-
  value: {name: secrets, mountPath: /run/bookstore/secrets, readOnly: true}
- op: add
  path: /spec/template/spec/volumes/-
  value: {name: tls, secret: {secretName: operator-tls, defaultMode: 0440}}
- op: add
  path: /spec/template/spec/volumes/-
  value: {name: secrets, secret: {secretName: operator-secrets, defaultMode: 0440}}
- op: add
  path: /spec/template/spec/volumes/-
  value: {name: data-directory, emptyDir: {}}
