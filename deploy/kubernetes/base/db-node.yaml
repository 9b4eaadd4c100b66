# The replicated database is a Raft cluster of three nodes, each with its own volume.
apiVersion: v1
kind: Service
metadata: {name: db-node}
spec:
  clusterIP: None
  # Nodes need each other's DNS names before they are ready, because readiness requires an elected leader.
  publishNotReadyAddresses: true
  selector: {app: db-node}
  ports: [{name: grpc, port: 50052, targetPort: grpc}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db-node}
spec:
  serviceName: db-node
  replicas: 3
  # The first node is number 1, as in docker-compose.yaml.
  ordinals: {start: 1}
  # Pods are created in parallel. A rolling update still replaces one pod at a time, and waits until each has been
  # ready for minReadySeconds.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector: {matchLabels: {app: db-node}}
  template:
    metadata: {labels: {app: db-node}}
    spec:
      terminationGracePeriodSeconds: 10
      # Spread the nodes over machines.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: db-node}}
      containers:
        - name: db-node
          image: bookstore-services
          command: [python, -m, db_node]
          ports: [{name: grpc, containerPort: 50052}]
          envFrom:
            - configMapRef: {name: addresses}
          env:
            - name: POD_INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: NODE_ID, value: db-node$(POD_INDEX)}
            - {name: DB_PORT, value: "50052"}
            - {name: TLS_DIR, value: /run/tls/db-node$(POD_INDEX)}
            - {name: DB_NODE_ID, value: db-node$(POD_INDEX)}
            - {name: DB_NODE_COUNT, value: "3"}
            - name: DB_PEERS
              value: db-node1=db-node-1.db-node:50052,db-node2=db-node-2.db-node:50052,db-node3=db-node-3.db-node:50052
          resources:
            requests: {cpu: 200m, memory: 96Mi}
            limits: {cpu: "1", memory: 1024Mi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tls, mountPath: /run/tls, readOnly: true}
      volumes:
        # The nodes of a cluster share this Secret, so each pod also has its peers' private keys.
        - name: tls
          secret:
            secretName: db-node-tls
            defaultMode: 0440
            items:
              - {key: db-node1.ca.pem, path: db-node1/ca.pem}
              - {key: db-node1.cert.pem, path: db-node1/cert.pem}
              - {key: db-node1.key.pem, path: db-node1/key.pem}
              - {key: db-node2.ca.pem, path: db-node2/ca.pem}
              - {key: db-node2.cert.pem, path: db-node2/cert.pem}
              - {key: db-node2.key.pem, path: db-node2/key.pem}
              - {key: db-node3.ca.pem, path: db-node3/ca.pem}
              - {key: db-node3.cert.pem, path: db-node3/cert.pem}
              - {key: db-node3.key.pem, path: db-node3/key.pem}
