# Apply this file once, after all four clusters have started for the first time (README.md). It restarts no pod.
#
# Each entry is a cluster's RAFT_JOIN. A node that starts with an empty volume then waits for `bookstore cluster replace`.
# Without it, the node would act as a founding member, and could vote twice in one term. A node that has run without it
# ignores it for as long as it has its data.
apiVersion: v1
kind: ConfigMap
metadata: {name: joining, namespace: bookstore}
data:
  order-queue: order-queue-1.order-queue:50054,order-queue-2.order-queue:50054,order-queue-3.order-queue:50054
  order-executor: order-executor-1.order-executor:50051,order-executor-2.order-executor:50051,order-executor-3.order-executor:50051
  db-node: db-node-1.db-node:50052,db-node-2.db-node:50052,db-node-3.db-node:50052
  payment: payment-1.payment:50053,payment-2.payment:50053,payment-3.payment:50053
