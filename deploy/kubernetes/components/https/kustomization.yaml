# Serves the whole shop at https://SHOP_DOMAIN through an Ingress, and publishes nothing else. The overlay sets
# SHOP_DOMAIN and TRUSTED_PROXIES in the ConfigMap `settings`.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - ingress.yaml
  - network-policies.yaml
configMapGenerator:
  - name: settings
    behavior: merge
    literals:
      - SHOP_URL=https://SHOP_DOMAIN
      - BACK_OFFICE_URL=https://SHOP_DOMAIN
      - CORS_ORIGINS=https://SHOP_DOMAIN
patches:
  - target: {kind: Service, name: shop}
    patch: |-
      - {op: replace, path: /spec/type, value: ClusterIP}
replacements:
  - source: {kind: ConfigMap, name: settings, fieldPath: data.SHOP_DOMAIN}
    targets:
      - select: {kind: Ingress, name: shop}
        fieldPaths: [spec.rules.0.host, spec.tls.0.hosts.0]
      - select: {kind: ConfigMap, name: settings}
        fieldPaths: [data.SHOP_URL, data.BACK_OFFICE_URL, data.CORS_ORIGINS]
        options: {delimiter: //, index: 1}
