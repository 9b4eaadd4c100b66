# This service runs verification events D and E. Replica n serves orchestrator n (orchestrator.yaml).
apiVersion: v1
kind: Service
metadata: {name: fraud-detection}
spec:
  clusterIP: None
  # An orchestrator needs the address of its own replica, ready or not.
  publishNotReadyAddresses: true
  selector: {app: fraud-detection}
  ports: [{name: grpc, port: 50051, targetPort: grpc}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: fraud-detection}
spec:
  serviceName: fraud-detection
  replicas: 1
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: fraud-detection}}
  template:
    metadata: {labels: {app: fraud-detection}}
    spec:
      terminationGracePeriodSeconds: 10
      containers:
        - name: fraud-detection
          image: bookstore-services
          command: [python, -m, fraud_detection]
          ports: [{name: grpc, containerPort: 50051}]
          envFrom:
            - configMapRef: {name: addresses}
            - configMapRef: {name: settings}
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
