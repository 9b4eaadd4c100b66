# The orchestrator serves the REST API. Orchestrator n uses replica n of each verification service, because those three
# replicas exchange messages about each order. Scale all four workloads together (../overlays/production).
apiVersion: v1
kind: Service
metadata: {name: orchestrator}
spec:
  clusterIP: None
  selector: {app: orchestrator}
  ports: [{name: rest, port: 5000, targetPort: rest}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: orchestrator}
spec:
  serviceName: orchestrator
  replicas: 1
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector: {matchLabels: {app: orchestrator}}
  template:
    metadata: {labels: {app: orchestrator, edge: "true"}}
    spec:
      # New requests stop within 3 s (preStop). Requests in progress get another 10 s.
      terminationGracePeriodSeconds: 15
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: orchestrator}}
      containers:
        - name: orchestrator
          image: bookstore-services
          command: [python, -m, orchestrator]
          ports: [{name: rest, containerPort: 5000}]
          envFrom:
            - configMapRef: {name: addresses}
            - configMapRef: {name: settings}
          env:
            - name: POD_INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: NODE_ID, value: orchestrator}
            - {name: PORT, value: "5000"}
            - {name: TLS_DIR, value: /run/tls}
            - {name: ORDER_ID_KEY_FILE, value: /run/secrets/order_id_key}
            - {name: SMTP_URL_FILE, value: /run/secrets/smtp_url}
            - name: TRANSACTION_VERIFICATION
              value: transaction-verification-$(POD_INDEX).transaction-verification:50052
            - name: FRAUD_DETECTION
              value: fraud-detection-$(POD_INDEX).fraud-detection:50051
            - name: SUGGESTIONS
              value: suggestions-$(POD_INDEX).suggestions:50053
            # Behind a load balancer, all clients may share a few source addresses.
            - {name: HTTP_THREADS_PER_ADDRESS, value: "256"}
          # Liveness only requires a response. Readiness also requires the services that an order needs.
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
            httpGet: {path: /readyz, port: rest}
            periodSeconds: 5
            timeoutSeconds: 4
            failureThreshold: 3
          lifecycle:
            preStop: {exec: {command: [sleep, "3"]}}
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
