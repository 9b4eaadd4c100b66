# This overlay needs three or more machines. Copy this directory, and set your registry, image tag and domain.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: bookstore
resources:
  - ../../base
components:
  - ../../components/https
  # - ../../components/external-postgres
images:
  - {name: bookstore-services, newName: registry.example.org/bookstore-services, newTag: "1"}
  - {name: bookstore-suggestions, newName: registry.example.org/bookstore-suggestions, newTag: "1"}
  - {name: bookstore-postgres, newName: registry.example.org/bookstore-postgres, newTag: "1"}
  - {name: bookstore-frontend, newName: registry.example.org/bookstore-frontend, newTag: "1"}
configMapGenerator:
  - name: settings
    behavior: merge
    literals:
      - SHOP_DOMAIN=shop.example.org
      # The addresses from which the ingress controller connects. Narrow this to your pod network.
      - TRUSTED_PROXIES=10.0.0.0/8,172.16.0.0/12,192.168.0.0/16
      # Set this to "off" before the first start for a shop without the sample books. Do not change it later.
      - SAMPLE_BOOKS=on
  - name: backups
    behavior: merge
    literals:
      - BACKUP_EVERY=6h
      - BACKUP_KEEP=28
      # The public key from `bookstore backup-key`.
      - BACKUP_ENCRYPT_TO=
replicas:
  - {name: orchestrator, count: 2}
  - {name: transaction-verification, count: 2}
  - {name: fraud-detection, count: 2}
  - {name: suggestions, count: 2}
patches:
  # Pods with the same `app` label never share a machine. With too few machines, a pod stays Pending.
  - target: {kind: StatefulSet|Deployment}
    patch: |-
      - op: replace
        path: /spec/template/spec/affinity/podAntiAffinity
        value:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {}, matchLabelKeys: [app]}
  # Old orders are only in PostgreSQL and in the backups, so one machine must not hold both. This replaces the rule
  # above: with both, the scheduler takes five minutes to notice that a dead pod has left the volume's machine.
  - target: {kind: Deployment, name: backups}
    patch: |-
      - op: replace
        path: /spec/template/spec/affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution
        value: [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: postgres}}}]
