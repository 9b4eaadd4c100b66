# The replicated queue of orders.
# raft-node.yaml adds what all four clusters share.
apiVersion: v1
kind: Service
metadata: {name: order-queue}
spec:
  clusterIP: None
  # Nodes need each other's DNS names before they are ready, because readiness requires an elected leader.
  publishNotReadyAddresses: true
  selector: {app: order-queue}
  ports: [{name: grpc, port: 50054, targetPort: grpc}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: order-queue}
spec:
  serviceName: order-queue
  selector: {matchLabels: {app: order-queue}}
  template:
    metadata: {labels: {app: order-queue}}
    spec:
      containers:
        - name: order-queue
          image: bookstore-services
          command: [python, -m, order_queue]
          ports: [{name: grpc, containerPort: 50054}]
          env:
            - {name: NODE_ID, value: order_queue_$(POD_INDEX)}
            - {name: PORT, value: "50054"}
            - {name: DATABASE_URL_FILE, value: /run/secrets/database_url}
            - {name: TEXT_KEY_FILE, value: /run/secrets/text_key}
            # This file is empty without QUEUE_READS_OLD_TEXTS=on (docs/operate/security.md).
            - {name: ORDER_ID_KEY_FILE, value: /run/secrets/old_text_key}
            - name: RAFT_PEERS
              value: order_queue_1=order-queue-1.order-queue:50054,order_queue_2=order-queue-2.order-queue:50054,order_queue_3=order-queue-3.order-queue:50054
          resources:
            requests: {cpu: 200m, memory: 96Mi}
            limits: {cpu: "1", memory: 1024Mi}
          volumeMounts:
            - {name: tls, mountPath: /run/tls, readOnly: true}
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
      volumes:
        - name: tls
          secret:
            secretName: order-queue-tls
            defaultMode: 0440
            items:
              - {key: order_queue_1.ca.pem, path: order_queue_1/ca.pem}
              - {key: order_queue_1.cert.pem, path: order_queue_1/cert.pem}
              - {key: order_queue_1.key.pem, path: order_queue_1/key.pem}
              - {key: order_queue_2.ca.pem, path: order_queue_2/ca.pem}
              - {key: order_queue_2.cert.pem, path: order_queue_2/cert.pem}
              - {key: order_queue_2.key.pem, path: order_queue_2/key.pem}
              - {key: order_queue_3.ca.pem, path: order_queue_3/ca.pem}
              - {key: order_queue_3.cert.pem, path: order_queue_3/cert.pem}
              - {key: order_queue_3.key.pem, path: order_queue_3/key.pem}
        - name: secrets
          secret: {secretName: order-queue-secrets, defaultMode: 0440}
