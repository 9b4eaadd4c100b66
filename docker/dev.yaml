# For development: the services log text, run the source in this checkout, and restart when it changes.
# docker compose -f docker-compose.yaml -f docker/dev.yaml up --build

x-text-log: &text-log
  environment:
    LOG_FORMAT: ${LOG_FORMAT:-text}

# The packages are mounted one by one, because the checkout may also hold .env and backups.
x-from-source: &from-source
  <<: *text-log
  volumes:
    - ./bookstore:/app/bookstore:ro
    - ./db_node:/app/db_node:ro
    - ./fraud_detection:/app/fraud_detection:ro
    - ./frontend:/app/frontend:ro
    - ./lab:/app/lab:ro
    - ./orchestrator:/app/orchestrator:ro
    - ./order_executor:/app/order_executor:ro
    - ./order_queue:/app/order_queue:ro
    - ./payment:/app/payment:ro
    - ./suggestions:/app/suggestions:ro
    - ./transaction_verification:/app/transaction_verification:ro
    - ./shop_rules:/app/shop_rules:ro
    - ./utils:/app/utils:ro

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
    volumes: [./frontend/page:/srv/page:ro]
