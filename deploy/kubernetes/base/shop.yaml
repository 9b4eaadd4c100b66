# This Service is the shop's address for plain HTTP. The storefront calls the REST API on port 8081 of its own host, so one
# Service has both ports. Each port routes only to the pods that declare a port of that name. ../components/https makes
# the Service private, and puts an Ingress in front of it.
apiVersion: v1
kind: Service
metadata: {name: shop}
spec:
  type: LoadBalancer
  selector: {edge: "true"}
  ports:
    - {name: page, port: 8080, targetPort: page}
    - {name: rest, port: 8081, targetPort: rest}
