# Small tmpfs volumes, so that a test can fill a disk:
# docker compose --file docker-compose.yaml --file docker/small-volumes.yaml --profile chaos up
# A tmpfs volume is lost when no container mounts it, so `chaos` keeps them all mounted while other containers restart.

services:
  chaos:
    volumes:
      - order_queue_1:/full/order_queue_1
      - order_queue_2:/full/order_queue_2
      - order_queue_3:/full/order_queue_3
      - order_executor_1:/full/order_executor_1
      - order_executor_2:/full/order_executor_2
      - order_executor_3:/full/order_executor_3
      - db-node1:/full/db-node1
      - db-node2:/full/db-node2
      - db-node3:/full/db-node3
      - payment-service:/full/payment-service

x-small: &small
  driver_opts: {type: tmpfs, device: tmpfs, o: "size=128m,uid=10001"}

volumes:
  order_queue_1: *small
  order_queue_2: *small
  order_queue_3: *small
  order_executor_1: *small
  order_executor_2: *small
  order_executor_3: *small
  db-node1: *small
  db-node2: *small
  db-node3: *small
  payment-service: *small
