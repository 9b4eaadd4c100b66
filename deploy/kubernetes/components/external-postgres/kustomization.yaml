# Removes the built-in PostgreSQL. The shop uses the EXTERNAL_DATABASE_URL that was given to deploy.kubernetes.secrets.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - network-policy.yaml
patches:
  - target: {kind: StatefulSet|Service|NetworkPolicy, name: postgres}
    patch: |-
      {$patch: delete, kind: any, metadata: {name: any}}
