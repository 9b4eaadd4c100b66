# Removes the built-in PostgreSQL. The shop uses the server in DATABASE_URL, as given to deploy.kubernetes.secrets.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - network-policy.yaml
patches:
  - target: {kind: StatefulSet|Service|NetworkPolicy, name: postgres}
    patch: |-
      {$patch: delete, kind: any, metadata: {name: any}}
