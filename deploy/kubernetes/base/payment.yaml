# The replicated payment service.
# raft-node.yaml adds what all four clusters share.
apiVersion: v1
kind: Service
metadata: {name: payment}
spec:
  clusterIP: None
  # Nodes need each other's DNS names before they are ready, because readiness requires an elected leader.
  publishNotReadyAddresses: true
  selector: {app: payment}
  ports: [{name: grpc, port: 50053, targetPort: grpc}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: payment}
spec:
  serviceName: payment
  selector: {matchLabels: {app: payment}}
  template:
    metadata: {labels: {app: payment, participant: "true"}}
    spec:
      containers:
        - name: payment
          image: bookstore-services
          command: [python, -m, payment]
          ports: [{name: grpc, containerPort: 50053}]
          env:
            - {name: NODE_ID, value: payment_$(POD_INDEX)}
            - {name: PORT, value: "50053"}
            - {name: STRIPE_SECRET_KEY_FILE, value: /run/secrets/stripe_secret_key}
            - name: RAFT_PEERS
              value: payment_1=payment-1.payment:50053,payment_2=payment-2.payment:50053,payment_3=payment-3.payment:50053
          resources:
            requests: {cpu: 100m, memory: 96Mi}
            limits: {cpu: "1", memory: 512Mi}
          volumeMounts:
            - {name: tls, mountPath: /run/tls, readOnly: true}
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
      volumes:
        - name: tls
          secret:
            secretName: payment-tls
            defaultMode: 0440
            items:
              - {key: payment_1.ca.pem, path: payment_1/ca.pem}
              - {key: payment_1.cert.pem, path: payment_1/cert.pem}
              - {key: payment_1.key.pem, path: payment_1/key.pem}
              - {key: payment_2.ca.pem, path: payment_2/ca.pem}
              - {key: payment_2.cert.pem, path: payment_2/cert.pem}
              - {key: payment_2.key.pem, path: payment_2/key.pem}
              - {key: payment_3.ca.pem, path: payment_3/ca.pem}
              - {key: payment_3.cert.pem, path: payment_3/cert.pem}
              - {key: payment_3.key.pem, path: payment_3/key.pem}
        - name: secrets
          secret: {secretName: payment-secrets, defaultMode: 0440}
