# Runs examples/loyalty.py on Kubernetes (docs/develop/recipes.md). The base's patches add its volume and its probes.
apiVersion: v1
kind: Service
metadata: {name: loyalty}
spec:
  clusterIP: None
  selector: {app: loyalty}
  ports: [{name: grpc, port: 50053, targetPort: grpc}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: loyalty}
spec:
  serviceName: loyalty
  selector: {matchLabels: {app: loyalty}}
  template:
    # The network policies select the label `participant`.
    metadata: {labels: {app: loyalty, participant: "true"}}
    spec:
      containers:
        - name: loyalty
          image: bookstore-services
          command: [python, -m, loyalty]
          ports: [{name: grpc, containerPort: 50053}]
          env:
            - {name: NODE_ID, value: loyalty}
            - {name: TLS_DIR, value: /run/tls}
          resources:
            requests: {cpu: 100m, memory: 96Mi}
            limits: {cpu: "1", memory: 256Mi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tls, mountPath: /run/tls, readOnly: true}
            - {name: code, mountPath: /app/loyalty.py, subPath: loyalty.py, readOnly: true}
      volumes:
        - name: code
          configMap: {name: loyalty}
        - name: tls
          secret: {secretName: loyalty-tls, defaultMode: 0440}
