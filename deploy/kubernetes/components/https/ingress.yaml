# The routes are those of docker/Caddyfile. /readyz and /api/database are left out, because they describe the clusters.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: shop
  annotations:
    # cert-manager, if it is installed, keeps the Secret shop-tls valid.
    cert-manager.io/cluster-issuer: letsencrypt
    # Otherwise Traefik would also serve these routes over plain HTTP.
    traefik.ingress.kubernetes.io/router.tls: "true"
    # For ingress-nginx: the back office's uploads and slow pages, and quick failover from a pod on a dead machine.
    nginx.ingress.kubernetes.io/proxy-body-size: 200m
    nginx.ingress.kubernetes.io/proxy-read-timeout: "90"
    nginx.ingress.kubernetes.io/proxy-connect-timeout: "2"
    # An invoice's path has a secret.
    nginx.ingress.kubernetes.io/enable-access-log: "false"
spec:
  tls:
    - {hosts: [SHOP_DOMAIN], secretName: shop-tls}
  rules:
    - host: SHOP_DOMAIN
      http:
        paths:
          - {path: /books, pathType: Prefix, backend: {service: {name: shop, port: {name: rest}}}}
          - {path: /v2, pathType: Prefix, backend: {service: {name: shop, port: {name: rest}}}}
          # Traefik prefers the longest rule, so its rule for the prefix / would win over such short exact paths.
          - {path: /shop, pathType: Prefix, backend: {service: {name: shop, port: {name: rest}}}}
          - {path: /quote, pathType: Prefix, backend: {service: {name: shop, port: {name: rest}}}}
          - {path: /checkout, pathType: Exact, backend: {service: {name: shop, port: {name: rest}}}}
          - {path: /openapi.yaml, pathType: Exact, backend: {service: {name: shop, port: {name: rest}}}}
          - {path: /healthz, pathType: Exact, backend: {service: {name: shop, port: {name: rest}}}}
          - {path: /office, pathType: Prefix, backend: {service: {name: back-office, port: {name: office}}}}
          - {path: /, pathType: Prefix, backend: {service: {name: shop, port: {name: page}}}}
