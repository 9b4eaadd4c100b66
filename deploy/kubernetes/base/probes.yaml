# Liveness only requires a response to the health check. Readiness requires the status SERVING.
- op: add
  path: /spec/template/spec/containers/0/startupProbe
  value:
    exec: {command: [timeout, --signal=KILL, "8", sh, -c, "exec python -m utils.health_check --alive localhost:${PORT:-$DB_PORT}"]}
    periodSeconds: 5
    timeoutSeconds: 10
    failureThreshold: 36
- op: add
  path: /spec/template/spec/containers/0/livenessProbe
  value:
    exec: {command: [timeout, --signal=KILL, "8", sh, -c, "exec python -m utils.health_check --alive localhost:${PORT:-$DB_PORT}"]}
    periodSeconds: 30
    timeoutSeconds: 10
    failureThreshold: 6
- op: add
  path: /spec/template/spec/containers/0/readinessProbe
  value:
    exec: {command: [timeout, --signal=KILL, "8", sh, -c, "exec python -m utils.health_check localhost:${PORT:-$DB_PORT}"]}
    periodSeconds: 10
    timeoutSeconds: 10
    failureThreshold: 3
