# The payment service is one process with a journal. Orders wait while the service is unavailable.
apiVersion: v1
kind: Service
metadata: {name: payment-service}
spec:
  selector: {app: payment-service}
  ports: [{name: grpc, port: 50053, targetPort: grpc}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: payment-service}
spec:
  serviceName: payment-service
  replicas: 1
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: payment-service}}
  template:
    metadata: {labels: {app: payment-service, participant: "true"}}
    spec:
      terminationGracePeriodSeconds: 10
      containers:
        - name: payment-service
          image: bookstore-services
          command: [python, -m, payment]
          ports: [{name: grpc, containerPort: 50053}]
          envFrom:
            - configMapRef: {name: addresses}
            - configMapRef: {name: settings}
          env:
            - {name: NODE_ID, value: payment-service}
            - {name: PORT, value: "50053"}
            - {name: TLS_DIR, value: /run/tls}
            - {name: STRIPE_SECRET_KEY_FILE, value: /run/secrets/stripe_secret_key}
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {cpu: "1", memory: 256Mi}
          volumeMounts:
            - {name: tls, mountPath: /run/tls, readOnly: true}
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
            - {name: data, mountPath: /data}
      volumes:
        - name: tls
          secret: {secretName: payment-service-tls, defaultMode: 0440}
        - name: secrets
          secret: {secretName: payment-secrets, defaultMode: 0440}
