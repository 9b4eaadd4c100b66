# This service runs verification events D and E.
apiVersion: v1
kind: Service
metadata: {name: fraud-detection}
spec:
  # The name resolves to every ready pod, and callers fail over between them.
  clusterIP: None
  selector: {app: fraud-detection}
  ports: [{name: grpc, port: 50051, targetPort: grpc}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: fraud-detection}
spec:
  replicas: 1
  selector: {matchLabels: {app: fraud-detection}}
  template:
    metadata: {labels: {app: fraud-detection}}
    spec:
      containers:
        - name: fraud-detection
          image: bookstore-services
          command: [python, -m, fraud_detection]
          ports: [{name: grpc, containerPort: 50051}]
          env:
            - {name: NODE_ID, value: fraud_detection}
            - {name: PORT, value: "50051"}
            - {name: TLS_DIR, value: /run/tls}
            - {name: FRAUD_KEY_FILE, value: /run/secrets/fraud_key}
            - {name: GOOGLE_API_KEY_FILE, value: /run/secrets/google_api_key}
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {cpu: "1", memory: 256Mi}
          volumeMounts:
            - {name: tls, mountPath: /run/tls, readOnly: true}
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: fraud-detection-tls, defaultMode: 0440}
        - name: secrets
          secret: {secretName: fraud-detection-secrets, defaultMode: 0440}
