# This Service is the shop's address for plain HTTP, with one port for the storefront and one for the REST API. Each port
# routes only to the pods that declare a port of that name. ../components/https makes the Service private, and puts an
# Ingress in front of it.
apiVersion: v1
kind: Service
metadata: {name: shop}
spec:
  type: LoadBalancer
  selector: {edge: "true"}
  ports:
    - {name: page, port: 8080, targetPort: page}
    - {name: rest, port: 8081, targetPort: rest}
