# These manifests describe the whole bookstore. Settings for your own cluster belong in an overlay, such as
# ../overlays/production.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: bookstore
resources:
  - namespace.yaml
  - authority.yaml
  - order-queue.yaml
  - order-executor.yaml
  - db-node.yaml
  - payment.yaml
  - transaction-verification.yaml
  - fraud-detection.yaml
  - suggestions.yaml
  - orchestrator.yaml
  - frontend.yaml
  - back-office.yaml
  - operator.yaml
  - backups.yaml
  - postgres.yaml
  - shop.yaml
  - disruption-budgets.yaml
  - network-policies.yaml
# kustomize adds a hash of the content to the name, so a changed address restarts the pods that use it.
configMapGenerator:
  - name: addresses
    literals:
      - ORDER_QUEUE=order-queue-1.order-queue:50054,order-queue-2.order-queue:50054,order-queue-3.order-queue:50054
      - ORDER_EXECUTOR=order-executor-1.order-executor:50051,order-executor-2.order-executor:50051,order-executor-3.order-executor:50051
      - DB_NODES=db-node-1.db-node:50052,db-node-2.db-node:50052,db-node-3.db-node:50052
      - PAYMENT_SERVICE=payment-1.payment:50053,payment-2.payment:50053,payment-3.payment:50053
      - PARTICIPANTS=
      - TRANSACTION_VERIFICATION=dns:///transaction-verification:50052
      - FRAUD_DETECTION=dns:///fraud-detection:50051
      - SUGGESTIONS=dns:///suggestions:50053
      - DATA_DIR=/data
  - name: settings
    literals:
      - LOG_FORMAT=json
      - LOG_LEVEL=INFO
      - SAMPLE_BOOKS=on
      - EXECUTOR_ELECTION=raft
      - LEADERSHIP_ROTATION=never
      - PAYMENT_CARD_SUCCESS_RATE=
      - PAYMENT_BANK_SUCCESS_RATE=0.90
      - PAYMENT_SEED=
      - STRIPE_API_BASE=
      - BILL_READ_INTERVAL_S=
      - PROVIDER_EVENTS_INTERVAL_S=
      - GOOGLE_IN_LIVE_SHOP=
      - GOOGLE_API_BASE_URL=
      - GOOGLE_MODEL=gemini-flash-lite-latest
      - AI_TIMEOUT_S=
      - AI_CALLS_MAX=
      - VERIFICATION_TIMEOUT_S=
      - CORS_ORIGINS=http://localhost:8080,http://127.0.0.1:8080
      - SHOP_URL=
      - BACK_OFFICE_URL=
      - TRUSTED_PROXIES=
  - name: backups
    literals:
      - BACKUP_EVERY=6h
      - BACKUP_KEEP=28
      - BACKUP_ENCRYPT_TO=
patches:
  - path: contained.yaml
    target: {kind: StatefulSet|Deployment}
  - path: spread.yaml
    target: {kind: StatefulSet|Deployment}
  - path: stateful.yaml
    target: {kind: StatefulSet}
  - path: stateless.yaml
    target: {kind: Deployment}
  - target:
      kind: StatefulSet|Deployment
      name: db-node|order-queue|order-executor|payment|fraud-detection|suggestions|transaction-verification|orchestrator|back-office|operator|backups
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/envFrom
        value: [{configMapRef: {name: addresses}}, {configMapRef: {name: settings}}]
  - path: raft-node.yaml
    target: {kind: StatefulSet, name: db-node|order-queue|order-executor|payment}
  - path: probes.yaml
    target:
      kind: StatefulSet|Deployment
      name: db-node|order-queue|order-executor|payment|fraud-detection|suggestions|transaction-verification
  - path: rollout.yaml
    target: {kind: Deployment, name: fraud-detection|suggestions|transaction-verification|orchestrator|frontend|back-office}
  - path: operator-commands.yaml
    target: {kind: Deployment, name: operator|backups}
  # PostgreSQL's image runs as a different user: see docker/postgres.Dockerfile.
  - target: {kind: StatefulSet, name: postgres}
    patch: |-
      - {op: replace, path: /spec/template/spec/securityContext/runAsUser, value: 100}
      - {op: replace, path: /spec/template/spec/securityContext/runAsGroup, value: 102}
      - {op: replace, path: /spec/template/spec/securityContext/fsGroup, value: 102}
  # This setting lets a non-root user listen on port 80.
  - target: {kind: Deployment, name: frontend}
    patch: |-
      - op: add
        path: /spec/template/spec/securityContext/sysctls
        value: [{name: net.ipv4.ip_unprivileged_port_start, value: "0"}]
