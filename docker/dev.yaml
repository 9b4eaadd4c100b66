# For development: the services log text, run the source in this checkout, and restart when it changes.
# docker compose -f docker-compose.yaml -f docker/dev.yaml up --build

x-text-log: &text-log
  environment:
    LOG_FORMAT: ${LOG_FORMAT:-text}

# The packages are mounted one by one, because the checkout may also hold .env and backups. `z` is for SELinux.
x-from-source: &from-source
  <<: *text-log
  volumes:
    - ./bookstore:/app/bookstore:ro,z
    - ./db_node:/app/db_node:ro,z
    - ./fraud_detection:/app/fraud_detection:ro,z
    - ./frontend:/app/frontend:ro,z
    - ./lab:/app/lab:ro,z
    - ./orchestrator:/app/orchestrator:ro,z
    - ./order_executor:/app/order_executor:ro,z
    - ./order_queue:/app/order_queue:ro,z
    - ./payment:/app/payment:ro,z
    - ./suggestions:/app/suggestions:ro,z
    - ./transaction_verification:/app/transaction_verification:ro,z
    - ./utils:/app/utils:ro,z

x-reloading: &reloading
  <<: *from-source
  entrypoint: /app/docker/reload.sh

services:
  order_queue_1: *reloading
  order_queue_2: *reloading
  order_queue_3: *reloading
  order_executor_1: *reloading
  order_executor_2: *reloading
  order_executor_3: *reloading
  order_executor_4: *reloading
  db-node1: *reloading
  db-node2: *reloading
  db-node3: *reloading
  payment-service: *reloading
  transaction_verification: *reloading
  fraud_detection: *reloading
  suggestions:
    <<: *from-source
    entrypoint: /app/docker/with-model.sh /app/docker/reload.sh
  orchestrator: *reloading
  back_office: *reloading
  lab: *reloading

  operator: *from-source

  certificates: *text-log
  authority: *text-log
  backups: *text-log
  demonstration_backups: *text-log

  frontend:
    <<: *text-log
    volumes: ["./frontend/page:/srv/page:ro,z"]
