# The replicated queue is a Raft cluster of three nodes, each with its own volume.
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
  replicas: 3
  # The first node is number 1, as in docker-compose.yaml.
  ordinals: {start: 1}
  # Pods are created in parallel. A rolling update still replaces one pod at a time, and waits until each has been
  # ready for minReadySeconds.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector: {matchLabels: {app: order-queue}}
  template:
    metadata: {labels: {app: order-queue}}
    spec:
      terminationGracePeriodSeconds: 10
      # Spread the nodes over machines.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: order-queue}}
      containers:
        - name: order-queue
          image: bookstore-services
          command: [python, -m, order_queue]
          ports: [{name: grpc, containerPort: 50054}]
          envFrom:
            - configMapRef: {name: addresses}
          env:
            - name: POD_INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: NODE_ID, value: order_queue_$(POD_INDEX)}
            - {name: PORT, value: "50054"}
            - {name: TLS_DIR, value: /run/tls/order_queue_$(POD_INDEX)}
            - {name: DATABASE_URL_FILE, value: /run/secrets/database_url}
            - name: RAFT_PEERS
              value: order_queue_1=order-queue-1.order-queue:50054,order_queue_2=order-queue-2.order-queue:50054,order_queue_3=order-queue-3.order-queue:50054
          resources:
            requests: {cpu: 200m, memory: 96Mi}
            limits: {cpu: "1", memory: 512Mi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tls, mountPath: /run/tls, readOnly: true}
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
      volumes:
        # The nodes of a cluster share this Secret, so each pod also has its peers' private keys.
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
