# The executors, whose leader coordinates two-phase commit.
# raft-node.yaml adds what all four clusters share.
apiVersion: v1
kind: Service
metadata: {name: order-executor}
spec:
  clusterIP: None
  # Nodes need each other's DNS names before they are ready, because readiness requires an elected leader.
  publishNotReadyAddresses: true
  selector: {app: order-executor}
  ports: [{name: grpc, port: 50051, targetPort: grpc}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: order-executor}
spec:
  serviceName: order-executor
  selector: {matchLabels: {app: order-executor}}
  template:
    metadata: {labels: {app: order-executor}}
    spec:
      containers:
        - name: order-executor
          image: bookstore-services
          command: [python, -m, order_executor]
          ports: [{name: grpc, containerPort: 50051}]
          env:
            - {name: NODE_ID, value: order_executor_$(POD_INDEX)}
            - {name: PORT, value: "50051"}
            - name: RAFT_PEERS
              value: order_executor_1=order-executor-1.order-executor:50051,order_executor_2=order-executor-2.order-executor:50051,order_executor_3=order-executor-3.order-executor:50051
          resources:
            requests: {cpu: 200m, memory: 96Mi}
            limits: {cpu: "1", memory: 512Mi}
          volumeMounts:
            - {name: tls, mountPath: /run/tls, readOnly: true}
      volumes:
        - name: tls
          secret:
            secretName: order-executor-tls
            defaultMode: 0440
            items:
              - {key: order_executor_1.ca.pem, path: order_executor_1/ca.pem}
              - {key: order_executor_1.cert.pem, path: order_executor_1/cert.pem}
              - {key: order_executor_1.key.pem, path: order_executor_1/key.pem}
              - {key: order_executor_2.ca.pem, path: order_executor_2/ca.pem}
              - {key: order_executor_2.cert.pem, path: order_executor_2/cert.pem}
              - {key: order_executor_2.key.pem, path: order_executor_2/key.pem}
              - {key: order_executor_3.ca.pem, path: order_executor_3/ca.pem}
              - {key: order_executor_3.cert.pem, path: order_executor_3/cert.pem}
              - {key: order_executor_3.key.pem, path: order_executor_3/key.pem}
