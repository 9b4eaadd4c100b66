# The storefront's web server can have any number of replicas.
apiVersion: v1
kind: Service
metadata: {name: frontend}
spec:
  # The name resolves to every pod, so the orchestrator knows whose X-Forwarded-For header to believe.
  clusterIP: None
  selector: {app: frontend}
  ports: [{name: page, port: 80, targetPort: page}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: frontend}
spec:
  replicas: 2
  selector: {matchLabels: {app: frontend}}
  template:
    metadata: {labels: {app: frontend, edge: "true"}}
    spec:
      containers:
        - name: frontend
          image: bookstore-frontend
          ports: [{name: page, containerPort: 80}]
          envFrom:
            - configMapRef: {name: settings}
          readinessProbe:
            httpGet: {path: /healthz, port: page}
            periodSeconds: 5
            timeoutSeconds: 4
          livenessProbe:
            httpGet: {path: /healthz, port: page}
            periodSeconds: 10
            timeoutSeconds: 8
            failureThreshold: 6
          resources:
            requests: {cpu: 20m, memory: 16Mi}
            limits: {cpu: "1", memory: 64Mi}
          volumeMounts: []
      volumes: []
