# This service runs verification events A, B and C. Replica n serves orchestrator n (orchestrator.yaml).
apiVersion: v1
kind: Service
metadata: {name: transaction-verification}
spec:
  clusterIP: None
  # An orchestrator needs the address of its own replica, ready or not.
  publishNotReadyAddresses: true
  selector: {app: transaction-verification}
  ports: [{name: grpc, port: 50052, targetPort: grpc}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: transaction-verification}
spec:
  serviceName: transaction-verification
  replicas: 1
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: transaction-verification}}
  template:
    metadata: {labels: {app: transaction-verification}}
    spec:
      terminationGracePeriodSeconds: 10
      containers:
        - name: transaction-verification
          image: bookstore-services
          command: [python, -m, transaction_verification]
          ports: [{name: grpc, containerPort: 50052}]
          envFrom:
            - configMapRef: {name: addresses}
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
