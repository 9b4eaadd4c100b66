# The executors form a Raft cluster of three nodes, whose leader coordinates two-phase commit.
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
  replicas: 3
  # The first node is number 1, as in docker-compose.yaml.
  ordinals: {start: 1}
  # Pods are created in parallel. A rolling update still replaces one pod at a time, and waits until each has been
  # ready for minReadySeconds.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector: {matchLabels: {app: order-executor}}
  template:
    metadata: {labels: {app: order-executor}}
    spec:
      terminationGracePeriodSeconds: 10
      # Spread the nodes over machines.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: order-executor}}
      containers:
        - name: order-executor
          image: bookstore-services
          command: [python, -m, order_executor]
          ports: [{name: grpc, containerPort: 50051}]
          envFrom:
            - configMapRef: {name: addresses}
            - configMapRef: {name: settings}
          env:
            - name: POD_INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: NODE_ID, value: order_executor_$(POD_INDEX)}
            - {name: PORT, value: "50051"}
            - {name: TLS_DIR, value: /run/tls/order_executor_$(POD_INDEX)}
            - name: RAFT_PEERS
              value: order_executor_1=order-executor-1.order-executor:50051,order_executor_2=order-executor-2.order-executor:50051,order_executor_3=order-executor-3.order-executor:50051
          resources:
            requests: {cpu: 200m, memory: 96Mi}
            limits: {cpu: "1", memory: 512Mi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tls, mountPath: /run/tls, readOnly: true}
      volumes:
        # The nodes of a cluster share this Secret, so each pod also has its peers' private keys.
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
