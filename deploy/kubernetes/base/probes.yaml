# A patch for every gRPC service. The health port serves only these two paths, over plain HTTP, so a probe starts no
# process and needs no certificate. Liveness requires only a response: a restart would not give a cluster a leader.
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: {name: HEALTH_PORT, value: "8090"}
- op: add
  path: /spec/template/spec/containers/0/ports/-
  value: {name: health, containerPort: 8090}
- op: add
  path: /spec/template/spec/containers/0/startupProbe
  value: {httpGet: {path: /livez, port: health}, periodSeconds: 2, timeoutSeconds: 4, failureThreshold: 90}
- op: add
  path: /spec/template/spec/containers/0/livenessProbe
  value: {httpGet: {path: /livez, port: health}, periodSeconds: 30, timeoutSeconds: 10, failureThreshold: 6}
- op: add
  path: /spec/template/spec/containers/0/readinessProbe
  value: {httpGet: {path: /readyz, port: health}, periodSeconds: 5, timeoutSeconds: 4, failureThreshold: 4}
