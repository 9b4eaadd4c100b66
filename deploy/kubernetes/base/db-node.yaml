# The replicated database of books, stock and settings.
# raft-node.yaml adds what all four clusters share.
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
  selector: {matchLabels: {app: db-node}}
  template:
    metadata: {labels: {app: db-node}}
    spec:
      containers:
        - name: db-node
          image: bookstore-services
          command: [python, -m, db_node]
          ports: [{name: grpc, containerPort: 50052}]
          env:
            - {name: NODE_ID, value: db-node$(POD_INDEX)}
            - {name: DB_PORT, value: "50052"}
            - {name: DB_NODE_ID, value: $(NODE_ID)}
            - {name: DB_NODE_COUNT, value: "3"}
            - name: DB_PEERS
              value: db-node1=db-node-1.db-node:50052,db-node2=db-node-2.db-node:50052,db-node3=db-node-3.db-node:50052
          resources:
            requests: {cpu: 200m, memory: 96Mi}
            limits: {cpu: "1", memory: 1024Mi}
          volumeMounts:
            - {name: tls, mountPath: /run/tls, readOnly: true}
      volumes:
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
