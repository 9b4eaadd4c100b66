# The owner's pages, and the emails about faults. The login is in the replicated database, so the pod can start on any
# machine. There is one replica, because the preview of an import is in the pod's memory.
apiVersion: v1
kind: Service
metadata: {name: back-office}
spec:
  selector: {app: back-office}
  ports: [{name: office, port: 8083, targetPort: office}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: back-office}
spec:
  replicas: 1
  selector: {matchLabels: {app: back-office}}
  template:
    metadata: {labels: {app: back-office}}
    spec:
      containers:
        - name: back-office
          image: bookstore-services
          command: [python, -m, bookstore.back_office]
          ports: [{name: office, containerPort: 8083}]
          env:
            - {name: NODE_ID, value: back_office}
            - {name: PORT, value: "8083"}
            - {name: TLS_DIR, value: /run/tls}
            - {name: ORDER_ID_KEY_FILE, value: /run/secrets/order_id_key}
            - {name: SMTP_URL_FILE, value: /run/secrets/smtp_url}
            - {name: BACK_OFFICE_STATE, value: database}
          # /healthz succeeds while the clusters are down, so that the pages can report the outage.
          startupProbe:
            httpGet: {path: /healthz, port: office}
            periodSeconds: 2
            timeoutSeconds: 4
            failureThreshold: 90
          livenessProbe:
            httpGet: {path: /healthz, port: office}
            periodSeconds: 30
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /healthz, port: office}
            periodSeconds: 10
            timeoutSeconds: 8
            failureThreshold: 6
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {cpu: "1", memory: 1536Mi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tls, mountPath: /run/tls, readOnly: true}
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
      volumes:
        - name: data
          emptyDir: {sizeLimit: 1Gi}
        - name: tls
          secret: {secretName: back-office-tls, defaultMode: 0440}
        - name: secrets
          secret: {secretName: back-office-secrets, defaultMode: 0440}
