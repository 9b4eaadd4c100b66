# The production overlay as it was released. Users have copies of it, which must keep working with the base.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: bookstore
resources:
  - ../../base
images:
  - {name: bookstore-services, newName: registry.example.org/bookstore-services, newTag: "1"}
  - {name: bookstore-suggestions, newName: registry.example.org/bookstore-suggestions, newTag: "1"}
  - {name: bookstore-postgres, newName: registry.example.org/bookstore-postgres, newTag: "1"}
  - {name: bookstore-frontend, newName: registry.example.org/bookstore-frontend, newTag: "1"}
configMapGenerator:
  - name: settings
    behavior: merge
    literals:
      - CORS_ORIGINS=http://shop.example.org:8080
      - SHOP_URL=http://shop.example.org:8080
# Run two orchestrators, each with its own verification services, so that one can take orders while the other is down.
replicas:
  - {name: orchestrator, count: 2}
  - {name: transaction-verification, count: 2}
  - {name: fraud-detection, count: 2}
  - {name: suggestions, count: 2}
patches:
  # Require the nodes of a cluster to run on different machines; with too few machines, a pod stays Pending. The base
  # manifests only prefer different machines.
  - target: {kind: StatefulSet, name: order-queue}
    patch: |-
      - op: add
        path: /spec/template/spec/affinity
        value:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: order-queue}}}
  - target: {kind: StatefulSet, name: order-executor}
    patch: |-
      - op: add
        path: /spec/template/spec/affinity
        value:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: order-executor}}}
  - target: {kind: StatefulSet, name: db-node}
    patch: |-
      - op: add
        path: /spec/template/spec/affinity
        value:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: db-node}}}
