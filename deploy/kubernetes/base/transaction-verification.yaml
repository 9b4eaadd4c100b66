# This service runs verification events A, B and C.
apiVersion: v1
kind: Service
metadata: {name: transaction-verification}
spec:
  # The name resolves to every ready pod, and callers fail over between them.
  clusterIP: None
  selector: {app: transaction-verification}
  ports: [{name: grpc, port: 50052, targetPort: grpc}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: transaction-verification}
spec:
  replicas: 1
  selector: {matchLabels: {app: transaction-verification}}
  template:
    metadata: {labels: {app: transaction-verification}}
    spec:
      containers:
        - name: transaction-verification
          image: bookstore-services
          command: [python, -m, transaction_verification]
          ports: [{name: grpc, containerPort: 50052}]
          env:
            - {name: NODE_ID, value: transaction_verification}
            - {name: PORT, value: "50052"}
            - {name: TLS_DIR, value: /run/tls}
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {cpu: "1", memory: 256Mi}
          volumeMounts:
            - {name: tls, mountPath: /run/tls, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: transaction-verification-tls, defaultMode: 0440}
