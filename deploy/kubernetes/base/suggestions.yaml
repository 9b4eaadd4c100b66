# This service runs verification event F, and serves search, recommendations and covers.
apiVersion: v1
kind: Service
metadata: {name: suggestions}
spec:
  # The name resolves to every ready pod, and callers fail over between them.
  clusterIP: None
  selector: {app: suggestions}
  ports: [{name: grpc, port: 50053, targetPort: grpc}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: suggestions}
spec:
  replicas: 1
  selector: {matchLabels: {app: suggestions}}
  template:
    metadata: {labels: {app: suggestions}}
    spec:
      containers:
        - name: suggestions
          image: bookstore-suggestions
          command: [python, -m, suggestions]
          ports: [{name: grpc, containerPort: 50053}]
          env:
            - {name: NODE_ID, value: suggestions}
            - {name: PORT, value: "50053"}
            - {name: TLS_DIR, value: /run/tls}
            - {name: EMBEDDER, value: sentence-transformers}
            - {name: DATABASE_URL_FILE, value: /run/secrets/database_url}
            - {name: GOOGLE_API_KEY_FILE, value: /run/secrets/google_api_key}
          resources:
            # The service and its vector worker each keep torch loaded.
            requests: {cpu: 200m, memory: 1024Mi}
            limits: {cpu: "1", memory: 1536Mi}
          volumeMounts:
            - {name: tls, mountPath: /run/tls, readOnly: true}
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: suggestions-tls, defaultMode: 0440}
        - name: secrets
          secret: {secretName: suggestions-secrets, defaultMode: 0440}
