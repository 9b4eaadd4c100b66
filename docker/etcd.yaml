# Adds a three-member etcd cluster that stores the logs of the queue, the database and the executors (docs/operate/etcd.md):
# docker compose -f docker-compose.yaml -f docker/etcd.yaml up --build
# The members share a network only with the nodes that use them, and accept only clients with a certificate.

x-etcd: &etcd
  image: ${IMAGE_PREFIX:-bookstore}-etcd
  pull_policy: never
  init: true
  restart: unless-stopped
  stop_grace_period: 10s
  read_only: true
  tmpfs: ["/tmp:size=32m"]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  pids_limit: 128
  cpus: 1.0
  mem_limit: 512m
  networks: [etcd]
  # Only the first member builds the image, so the others depend on it.
  depends_on:
    etcd_1:
      condition: service_started
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3", mode: non-blocking, max-buffer-size: 4m}
  healthcheck:
    interval: 10s
    timeout: 10s
    retries: 6
    start_period: 60s
    test: ["CMD", "timeout", "--signal=KILL", "8", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/2381"]

x-etcd-environment: &etcd-environment
  MEMBERS: etcd_1 etcd_2 etcd_3
  MUTUAL_TLS: ${MUTUAL_TLS:-on}
  TLS_DIR: /run/identity

x-node: &node
  networks: [etcd]
  environment:
    ETCD_ENDPOINTS: etcd_1:2379,etcd_2:2379,etcd_3:2379
    STORE: etcd
    QUEUE: etcd
    EXECUTOR_ELECTION: etcd

services:
  etcd_1:
    <<: *etcd
    build:
      context: docker
      dockerfile: etcd.Dockerfile
    depends_on:
      certificates:
        condition: service_completed_successfully
    environment: {<<: *etcd-environment, NODE_ID: etcd_1}
    volumes: [etcd_1:/data, etcd_1_identity:/run/identity:ro]
  etcd_2:
    <<: *etcd
    environment: {<<: *etcd-environment, NODE_ID: etcd_2}
    volumes: [etcd_2:/data, etcd_2_identity:/run/identity:ro]
  etcd_3:
    <<: *etcd
    environment: {<<: *etcd-environment, NODE_ID: etcd_3}
    volumes: [etcd_3:/data, etcd_3_identity:/run/identity:ro]

  order_queue_1: *node
  order_queue_2: *node
  order_queue_3: *node
  order_executor_1: *node
  order_executor_2: *node
  order_executor_3: *node
  db-node1: *node
  db-node2: *node
  db-node3: *node

networks:
  etcd: {internal: true}

volumes:
  etcd_1:
  etcd_2:
  etcd_3:
