# The orchestrator serves the REST API. It uses any live replica of each verification service.
apiVersion: v1
kind: Service
metadata: {name: orchestrator}
spec:
  clusterIP: None
  selector: {app: orchestrator}
  ports: [{name: rest, port: 5000, targetPort: rest}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: orchestrator}
spec:
  replicas: 1
  selector: {matchLabels: {app: orchestrator}}
  template:
    metadata: {labels: {app: orchestrator, edge: "true"}}
    spec:
      containers:
        - name: orchestrator
          image: bookstore-services
          command: [python, -m, orchestrator]
          ports: [{name: rest, containerPort: 5000}]
          env:
            - {name: NODE_ID, value: orchestrator}
            - {name: PORT, value: "5000"}
            - {name: TLS_DIR, value: /run/tls}
            - {name: ORDER_ID_KEY_FILE, value: /run/secrets/order_id_key}
            - {name: SMTP_URL_FILE, value: /run/secrets/smtp_url}
            - {name: WEB_SERVER, value: frontend}
            # Behind a load balancer, all clients may share a few source addresses.
            - {name: HTTP_THREADS_PER_ADDRESS, value: "256"}
          # Liveness only requires a response. Readiness means that this orchestrator can accept an order.
          startupProbe:
            httpGet: {path: /healthz, port: rest}
            periodSeconds: 2
            timeoutSeconds: 4
            failureThreshold: 90
          livenessProbe:
            httpGet: {path: /healthz, port: rest}
            periodSeconds: 10
            timeoutSeconds: 8
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz/checkout, port: rest}
            periodSeconds: 5
            timeoutSeconds: 4
            failureThreshold: 3
          resources:
            requests: {cpu: 200m, memory: 128Mi}
            limits: {cpu: "1", memory: 768Mi}
          volumeMounts:
            - {name: tls, mountPath: /run/tls, readOnly: true}
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: orchestrator-tls, defaultMode: 0440}
        - name: secrets
          secret: {secretName: orchestrator-secrets, defaultMode: 0440}
