# The whole bookstore in containers: run `docker compose up --build` and open http://localhost:8080.
# docs/operate/containers.md explains the settings and the variants.
#
# After the shared settings, the services follow the path of an order:
#
#   frontend -> orchestrator -> transaction_verification, fraud_detection, suggestions
#                            -> order_queue_1..3 -> order_executor_1..3 -> db-node1..3, payment-service
#
# Then come the others:
#
#   postgres, lab, back_office          the records, the live view, and the owner's pages
#   secrets, certificates, authority    keys and mutual TLS
#   operator, backups, restore          the owner's commands
#   load, grafana, chaos                optional tools

# Hardening and resource limits for every container.
x-contained: &contained
  # The images are built here. A registry's image of the same name would be a stranger's.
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
  # Non-blocking logging, so that a stalled disk cannot block a service. Lines that overflow the buffer are dropped.
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3", mode: non-blocking, max-buffer-size: 4m}

# Only `secrets` builds this image, because BuildKit would export a different image for each service that builds it.
# Every service that uses the image must therefore depend on `secrets`, directly or not.
x-service: &service
  <<: *contained
  image: ${IMAGE_PREFIX:-bookstore}-services
  mem_limit: 256m
  # `certificates` waits for `secrets`. Some versions of Compose stop the direct dependants of a job whose variables
  # have changed, so a direct dependency would leave the shop down when `secrets` refuses a variable.
  depends_on: &after-secrets
    certificates:
      condition: service_completed_successfully

# Docker does not kill a health check that times out, so each check runs under the `timeout` command.
x-healthcheck: &healthcheck
  interval: 30s
  timeout: 10s
  retries: 6
  start_period: 180s

# `?full` also waits for what the service can do without, such as PostgreSQL for suggestions.
x-grpc-service: &grpc-service
  <<: *service
  healthcheck:
    <<: *healthcheck
    test: ["CMD", "timeout", "--signal=KILL", "8", "docker/probe.sh", "8090", "/readyz?full"]

x-log-settings: &log-settings
  LOG_FORMAT: ${LOG_FORMAT:-json}
  LOG_LEVEL: ${LOG_LEVEL:-INFO}

x-database-client: &database-client
  DB_NODES: db-node1:50052,db-node2:50052,db-node3:50052
  # Services authenticate each other. "off" is for teaching (docs/operate/security.md).
  MUTUAL_TLS: ${MUTUAL_TLS:-on}
  TLS_DIR: /run/identity

x-addresses: &addresses
  <<: [*log-settings, *database-client]
  ORDER_QUEUE: order_queue_1:50054,order_queue_2:50054,order_queue_3:50054
  ORDER_EXECUTOR: ${ORDER_EXECUTOR:-order_executor_1:50051,order_executor_2:50051,order_executor_3:50051}
  PAYMENT_SERVICE: payment-service:50053
  # Your own participants of two-phase commit (docs/develop/recipes.md).
  PARTICIPANTS: ${PARTICIPANTS:-}
  TRANSACTION_VERIFICATION: transaction_verification:50052
  FRAUD_DETECTION: fraud_detection:50051
  SUGGESTIONS: suggestions:50053
  DATA_DIR: /data
  HEALTH_PORT: 8090
  # "off" starts a new shop without the sample books (docs/operate/containers.md).
  SAMPLE_BOOKS: ${SAMPLE_BOOKS:-on}
  # Telemetry is exported if either of the next two variables is set (docs/operate/observability.md).
  OTEL_EXPORTER_OTLP_ENDPOINT: ${OTEL_EXPORTER_OTLP_ENDPOINT:-}
  OTEL_METRICS_EXPORTER: ${OTEL_METRICS_EXPORTER:-}
  OTEL_EXPORTER_OTLP_PROTOCOL: ${OTEL_EXPORTER_OTLP_PROTOCOL:-}
  OTEL_EXPORTER_OTLP_HEADERS: ${OTEL_EXPORTER_OTLP_HEADERS:-}
  OTEL_EXPORTER_PROMETHEUS_HOST: 0.0.0.0
  OTEL_METRIC_EXPORT_INTERVAL: ${OTEL_METRIC_EXPORT_INTERVAL:-60000}
  OTEL_TRACES_SAMPLER: ${OTEL_TRACES_SAMPLER:-parentbased_always_on}
  OTEL_TRACES_SAMPLER_ARG: ${OTEL_TRACES_SAMPLER_ARG:-1}

x-generative-ai: &generative-ai
  GOOGLE_API_KEY_FILE: /run/secrets/google_api_key
  GOOGLE_IN_LIVE_SHOP: ${GOOGLE_IN_LIVE_SHOP:-}
  GOOGLE_API_BASE_URL: ${GOOGLE_API_BASE_URL:-}
  GOOGLE_MODEL: ${GOOGLE_MODEL:-gemini-flash-lite-latest}
  # An empty value selects the service's default.
  AI_TIMEOUT_S: ${AI_TIMEOUT_S:-}
  AI_CALLS_MAX: ${AI_CALLS_MAX:-}

# For the lab (docs/learn/lab.md). The images' entry point runs each service under a supervisor (lab/supervisor.py), whose
# socket is on a volume that only this service and the lab mount.
x-lab-settings: &lab-settings
  SUPERVISOR_DIR: /run/supervisor
  # The queue creates this file when the shop goes live. From then on, no supervisor and no service obeys the lab.
  LIVE_MARKER_PATH: /run/live/has_been_live
  # The services record their events in this file. It exists only while the lab is open.
  RECORDING_FILE: /run/recording/events.jsonl
x-recording: &recording recording:/run/recording
x-live-marker: &live-marker live_marker:/run/live:ro
x-live-marker-writable: &live-marker-writable live_marker:/run/live

x-raft: &raft
  # This is the default, but not in the images of 1.x, to which Swarm rolls back by their tag alone.
  RAFT_RECOVERY: "on"
  # Only for an additional member. A node whose volume is empty or damaged recovers from its peers by itself.
  RAFT_JOIN: ${RAFT_JOIN:-}

services:
  # 1. The storefront. Its container also prints the links once the shop is ready (docker/announce.sh).
  frontend:
    <<: *contained
    image: ${IMAGE_PREFIX:-bookstore}-frontend
    build:
      context: .
      dockerfile: docker/frontend.Dockerfile
    mem_limit: 64m
    # Lets an unprivileged user listen on port 80. Docker sets this by default, but Podman does not.
    sysctls: {net.ipv4.ip_unprivileged_port_start: "0"}
    environment:
      TRUSTED_PROXIES: ${TRUSTED_PROXIES:-}
      # The others are for docker/announce.sh.
      LOG_FORMAT: ${LOG_FORMAT:-json}
      PAGE_ADDRESS: ${PAGE_ADDRESS:-127.0.0.1:8080}
      SHOP_URL: ${SHOP_URL:-}
      BACK_OFFICE_URL: http://localhost:${BACK_OFFICE_PORT:-8083}
      MODEL_MISSING_PATH: /run/model/missing
      LAB_LINK_PATH: /run/lab/link
    volumes: [lab:/run/lab:ro, model:/run/model:ro]
    networks: [page]
    # Not on [::1] too, which would fail the start on a host without IPv6. Clients of `localhost` try both addresses.
    ports: ["${PAGE_ADDRESS:-127.0.0.1:8080}:80"]
    # The storefront waits for the orchestrator by itself, so `up frontend` works without the other services.
    depends_on:
      orchestrator:
        condition: service_started
    healthcheck:
      <<: *healthcheck
      interval: 5s
      test: ["CMD", "timeout", "--signal=KILL", "8", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/80"]

  # 2. The REST API. It prices an order, has the next three services verify it, and enqueues it.
  orchestrator:
    <<: *service
    command: python -m orchestrator
    # The orchestrator uses one thread per request, and up to 192 for verification.
    pids_limit: 1280
    mem_limit: 768m
    environment:
      <<: [*addresses, *lab-settings]
      NODE_ID: orchestrator
      PORT: 5000
      ORDER_ID_KEY_FILE: /run/secrets/order_id_key
      SMTP_URL_FILE: /run/secrets/smtp_url
      CORS_ORIGINS: ${CORS_ORIGINS:-http://localhost:8080,http://127.0.0.1:8080}
      SHOP_URL: ${SHOP_URL:-}
      BACK_OFFICE_URL: http://localhost:${BACK_OFFICE_PORT:-8083}
      TRUSTED_PROXIES: ${TRUSTED_PROXIES:-}
      WEB_SERVER: frontend
      VERIFICATION_TIMEOUT_S: ${VERIFICATION_TIMEOUT_S:-}
      GOOGLE_IN_LIVE_SHOP: ${GOOGLE_IN_LIVE_SHOP:-}
    volumes:
      - orchestrator_secrets:/run/secrets:ro
      - orchestrator_identity:/run/identity:ro
      - orchestrator_supervisor:/run/supervisor
      - *live-marker
    # The orchestrator calls the payment service only for /readyz, an order's event history and Stripe's status.
    networks: [page, verification, core, payments]
    ports: ["${API_ADDRESS:-127.0.0.1:8081}:5000"]
    healthcheck:
      <<: *healthcheck
      interval: 5s
      # `up` gives up after this time, which must be enough for the first start on a slow machine.
      start_period: 900s
      test: ["CMD", "timeout", "--signal=KILL", "8", "docker/probe.sh", "5000", "/readyz"]

  # 3. Validates the items, the customer and the card.
  transaction_verification:
    <<: *grpc-service
    command: python -m transaction_verification
    environment: {<<: [*addresses, *lab-settings], NODE_ID: transaction_verification, PORT: 50052}
    volumes:
      - transaction_verification_identity:/run/identity:ro
      - transaction_verification_supervisor:/run/supervisor
      - *recording
      - *live-marker
    networks: [verification]
    ports: ["127.0.0.1:${GRPC_PORT_PREFIX:-500}52:50052"]

  # 4. Scores the risk.
  fraud_detection:
    <<: *grpc-service
    command: python -m fraud_detection
    environment:
      <<: [*addresses, *lab-settings, *generative-ai]
      NODE_ID: fraud_detection
      PORT: 50051
      FRAUD_KEY_FILE: /run/secrets/fraud_key
    volumes:
      - fraud_detection_secrets:/run/secrets:ro
      - fraud_detection_identity:/run/identity:ro
      - fraud_detection_supervisor:/run/supervisor
      - *recording
      - *live-marker
    networks: [verification]
    ports: ["127.0.0.1:${GRPC_PORT_PREFIX:-500}51:50051"]

  # 5. Recommends books. Only this image has torch.
  suggestions:
    <<: *grpc-service
    image: ${IMAGE_PREFIX:-bookstore}-suggestions
    build:
      context: .
      dockerfile: docker/services.Dockerfile
      target: suggestions
      args: &model
        EMBEDDER_MODEL: ${EMBEDDER_MODEL:-all-MiniLM-L6-v2}
        # Settings of the model hub's client. The defaults are its own.
        HF_ENDPOINT: ${HF_ENDPOINT:-https://huggingface.co}
        HF_HUB_DISABLE_XET: ${HF_HUB_DISABLE_XET:-0}
        HF_HUB_DOWNLOAD_TIMEOUT: ${HF_HUB_DOWNLOAD_TIMEOUT:-10}
        HF_HUB_ETAG_TIMEOUT: ${HF_HUB_ETAG_TIMEOUT:-10}
    entrypoint: docker/with-model.sh
    command: python -m suggestions
    mem_limit: 1536m
    environment:
      <<: [*addresses, *lab-settings, *generative-ai, *model]
      NODE_ID: suggestions
      PORT: 50053
      EMBEDDER: sentence-transformers
      DATABASE_URL_FILE: /run/secrets/database_url
    volumes:
      - model:/data
      - suggestions_secrets:/run/secrets:ro
      - suggestions_identity:/run/identity:ro
      - suggestions_supervisor:/run/supervisor
      - *recording
      - *live-marker
    networks: [verification, book_vectors, stock]
    ports: ["127.0.0.1:${GRPC_PORT_PREFIX:-500}53:50053"]

  # 6. The queue, a Raft cluster. In each cluster, the other nodes repeat the settings of the first.
  order_queue_1: &order-queue
    <<: *grpc-service
    command: python -m order_queue
    # Change QUEUE_MEMORY_MIB together with this limit.
    mem_limit: 1024m
    networks: [core, order_records]
    environment: &order-queue-environment
      <<: [*addresses, *lab-settings, *raft]
      NODE_ID: order_queue_1
      PORT: 50054
      QUEUE_MEMORY_MIB: 1024
      BILL_READ_INTERVAL_S: ${BILL_READ_INTERVAL_S:-}
      DATABASE_URL_FILE: /run/secrets/database_url
      TEXT_KEY_FILE: /run/secrets/text_key
      # This file is empty without QUEUE_READS_OLD_TEXTS=on (CHANGELOG.md, under 1.2).
      ORDER_ID_KEY_FILE: /run/secrets/old_text_key
      RAFT_PEERS: order_queue_1=order_queue_1:50054,order_queue_2=order_queue_2:50054,order_queue_3=order_queue_3:50054
    volumes:
      - order_queue_1:/data
      - order_queue_secrets:/run/secrets:ro
      - order_queue_1_identity:/run/identity:ro
      - order_queue_1_supervisor:/run/supervisor
      - *recording
      - *live-marker-writable
    ports: ["127.0.0.1:${GRPC_PORT_PREFIX:-500}71:50054"]
  order_queue_2:
    <<: *order-queue
    environment: {<<: *order-queue-environment, NODE_ID: order_queue_2}
    volumes:
      - order_queue_2:/data
      - order_queue_secrets:/run/secrets:ro
      - order_queue_2_identity:/run/identity:ro
      - order_queue_2_supervisor:/run/supervisor
      - *recording
      - *live-marker-writable
    ports: ["127.0.0.1:${GRPC_PORT_PREFIX:-500}72:50054"]
  order_queue_3:
    <<: *order-queue
    environment: {<<: *order-queue-environment, NODE_ID: order_queue_3}
    volumes:
      - order_queue_3:/data
      - order_queue_secrets:/run/secrets:ro
      - order_queue_3_identity:/run/identity:ro
      - order_queue_3_supervisor:/run/supervisor
      - *recording
      - *live-marker-writable
    ports: ["127.0.0.1:${GRPC_PORT_PREFIX:-500}73:50054"]

  # 7. The executors. Their leader coordinates the two-phase commit of the next two services.
  order_executor_1: &order-executor
    <<: *grpc-service
    command: python -m order_executor
    mem_limit: 512m
    networks: [core, payments]
    environment: &order-executor-environment
      <<: [*addresses, *lab-settings, *raft]
      NODE_ID: order_executor_1
      PORT: 50051
      EXECUTOR_ELECTION: ${EXECUTOR_ELECTION:-raft}
      LEADERSHIP_ROTATION: ${LEADERSHIP_ROTATION:-never}
      PROVIDER_EVENTS_INTERVAL_S: ${PROVIDER_EVENTS_INTERVAL_S:-}
      RAFT_PEERS: ${EXECUTOR_PEERS:-order_executor_1=order_executor_1:50051,order_executor_2=order_executor_2:50051,order_executor_3=order_executor_3:50051}
    volumes:
      - order_executor_1:/data
      - order_executor_1_identity:/run/identity:ro
      - order_executor_1_supervisor:/run/supervisor
      - *recording
      - *live-marker
    ports: ["127.0.0.1:${GRPC_PORT_PREFIX:-500}61:50051"]
  order_executor_2:
    <<: *order-executor
    environment: {<<: *order-executor-environment, NODE_ID: order_executor_2}
    volumes:
      - order_executor_2:/data
      - order_executor_2_identity:/run/identity:ro
      - order_executor_2_supervisor:/run/supervisor
      - *recording
      - *live-marker
    ports: ["127.0.0.1:${GRPC_PORT_PREFIX:-500}62:50051"]
  order_executor_3:
    <<: *order-executor
    environment: {<<: *order-executor-environment, NODE_ID: order_executor_3}
    volumes:
      - order_executor_3:/data
      - order_executor_3_identity:/run/identity:ro
      - order_executor_3_supervisor:/run/supervisor
      - *recording
      - *live-marker
    ports: ["127.0.0.1:${GRPC_PORT_PREFIX:-500}63:50051"]
  # Only for `--env-file docker/bully.env`.
  order_executor_4:
    <<: *order-executor
    profiles: [bully]
    environment: {<<: *order-executor-environment, NODE_ID: order_executor_4}
    volumes:
      - order_executor_4:/data
      - order_executor_4_identity:/run/identity:ro
      - order_executor_4_supervisor:/run/supervisor
      - *recording
      - *live-marker
    ports: ["127.0.0.1:${GRPC_PORT_PREFIX:-500}64:50051"]

  # 8. The database, which reserves the stock.
  db-node1: &db-node
    <<: *grpc-service
    command: python -m db_node
    # Change DB_MEMORY_MIB with this limit.
    mem_limit: 1024m
    networks: [core, stock]
    environment: &db-node-environment
      <<: [*addresses, *lab-settings, *raft]
      NODE_ID: db-node1
      DB_NODE_ID: db-node1
      DB_ROLE: primary
      DB_PORT: 50052
      DB_PEERS: db-node1=db-node1:50052,db-node2=db-node2:50052,db-node3=db-node3:50052
      DB_NODE_COUNT: 3
      DB_MEMORY_MIB: 1024
    volumes:
      - db-node1:/data
      - db-node1_identity:/run/identity:ro
      - db-node1_supervisor:/run/supervisor
      - *recording
      - *live-marker
    ports: ["127.0.0.1:${GRPC_PORT_PREFIX:-500}66:50052"]
  db-node2:
    <<: *db-node
    environment: {<<: *db-node-environment, NODE_ID: db-node2, DB_NODE_ID: db-node2, DB_ROLE: replica}
    volumes:
      - db-node2:/data
      - db-node2_identity:/run/identity:ro
      - db-node2_supervisor:/run/supervisor
      - *recording
      - *live-marker
    ports: ["127.0.0.1:${GRPC_PORT_PREFIX:-500}67:50052"]
  db-node3:
    <<: *db-node
    environment: {<<: *db-node-environment, NODE_ID: db-node3, DB_NODE_ID: db-node3, DB_ROLE: replica}
    volumes:
      - db-node3:/data
      - db-node3_identity:/run/identity:ro
      - db-node3_supervisor:/run/supervisor
      - *recording
      - *live-marker
    ports: ["127.0.0.1:${GRPC_PORT_PREFIX:-500}68:50052"]

  # 9. Charges the card.
  payment-service:
    <<: *grpc-service
    command: python -m payment
    environment:
      <<: [*addresses, *lab-settings]
      NODE_ID: payment-service
      PORT: 50053
      PAYMENT_CARD_SUCCESS_RATE: ${PAYMENT_CARD_SUCCESS_RATE:-}
      PAYMENT_BANK_SUCCESS_RATE: ${PAYMENT_BANK_SUCCESS_RATE:-0.90}
      PAYMENT_SEED: ${PAYMENT_SEED:-}
      STRIPE_SECRET_KEY_FILE: /run/secrets/stripe_secret_key
      STRIPE_API_BASE: ${STRIPE_API_BASE:-}
    volumes:
      - payment-service:/data
      - payment_secrets:/run/secrets:ro
      - payment-service_identity:/run/identity:ro
      - payment-service_supervisor:/run/supervisor
      - *recording
      - *live-marker
    networks: [payments, payment_provider]

  # Stores completed orders, and the books with their vectors.
  postgres:
    <<: *contained
    image: ${IMAGE_PREFIX:-bookstore}-postgres
    build:
      context: .
      dockerfile: docker/postgres.Dockerfile
    pids_limit: 256
    # The limit includes the page cache, which should hold the search indexes of 200,000 books.
    mem_limit: 1536m
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/postgres_password
    volumes: [postgres:/data, postgres_secrets:/run/secrets:ro]
    networks: [order_records, book_vectors]
    depends_on: *after-secrets
    healthcheck:
      <<: *healthcheck
      interval: 5s
      test: ["CMD", "timeout", "--signal=KILL", "8", "pg_isready", "--quiet", "--host=localhost"]

  # The lab page, a live view of the system. In a live shop, it stays idle and does not listen.
  lab:
    <<: *service
    command: python -m lab.in_containers
    environment:
      <<: [*addresses, *lab-settings]
      # The lab itself has no supervisor.
      SUPERVISOR_DIR: ""
      SUPERVISORS_DIR: /run/supervisors
      # The lab's link has this port, so it is the same inside and outside.
      PORT: ${LAB_PORT:-8082}
      ORCHESTRATOR: orchestrator:5000
      LAB_LINK_PATH: /data/link
    volumes:
      - lab:/data
      - lab_identity:/run/identity:ro
      - *recording
      - *live-marker
      - orchestrator_supervisor:/run/supervisors/orchestrator
      - transaction_verification_supervisor:/run/supervisors/transaction_verification
      - fraud_detection_supervisor:/run/supervisors/fraud_detection
      - suggestions_supervisor:/run/supervisors/suggestions
      - order_queue_1_supervisor:/run/supervisors/order_queue_1
      - order_queue_2_supervisor:/run/supervisors/order_queue_2
      - order_queue_3_supervisor:/run/supervisors/order_queue_3
      - order_executor_1_supervisor:/run/supervisors/order_executor_1
      - order_executor_2_supervisor:/run/supervisors/order_executor_2
      - order_executor_3_supervisor:/run/supervisors/order_executor_3
      - order_executor_4_supervisor:/run/supervisors/order_executor_4
      - db-node1_supervisor:/run/supervisors/db-node1
      - db-node2_supervisor:/run/supervisors/db-node2
      - db-node3_supervisor:/run/supervisors/db-node3
      - payment-service_supervisor:/run/supervisors/payment-service
    networks: [page, verification, core, payments]
    ports: ["127.0.0.1:${LAB_PORT:-8082}:${LAB_PORT:-8082}"]
    # Compose starts nothing more once a port is taken, and has no optional ports. So the lab starts last, after `backups`,
    # which waits until the shop is ready. It names no node, because starting the lab would then revive a killed one.
    depends_on: [frontend, backups]
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "timeout", "--signal=KILL", "8", "test", "-s", "/data/link"]

  # The owner's pages. `docker compose exec back_office python -m bookstore back-office link` sets the password.
  back_office:
    <<: *service
    command: python -m bookstore.back_office
    # An import of 200,000 books holds the list and the catalogue in memory.
    mem_limit: 1536m
    environment:
      <<: *addresses
      NODE_ID: back_office
      PORT: 8083
      ORDER_ID_KEY_FILE: /run/secrets/order_id_key
      # For the emails about faults.
      SMTP_URL_FILE: /run/secrets/smtp_url
      BACK_OFFICE_URL: http://localhost:${BACK_OFFICE_PORT:-8083}
      SHOP_URL: ${SHOP_URL:-http://localhost:8080}
      TRUSTED_PROXIES: ${TRUSTED_PROXIES:-}
    volumes: [back_office:/data, back_office_secrets:/run/secrets:ro, back_office_identity:/run/identity:ro]
    networks: [verification, core, payments]
    ports: ["127.0.0.1:${BACK_OFFICE_PORT:-8083}:8083"]
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "timeout", "--signal=KILL", "8", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/8083"]

  # A one-off job that creates the secrets on first start and copies to each service the ones it needs.
  # `docker compose run --rm secrets set NAME` stores one of the owner's secrets.
  secrets:
    <<: *service
    build:
      context: .
      dockerfile: docker/services.Dockerfile
      target: services
    entrypoint: docker/make-secrets.sh
    user: root
    # Needed to read the files of the owner's secrets, which belong to a user of the host.
    cap_add: [DAC_OVERRIDE]
    # SELinux would deny those files. Relabelling them would open them to every container.
    security_opt: ["no-new-privileges:true", "label:disable"]
    restart: "no"
    network_mode: none
    depends_on: {}
    environment:
      GOOGLE_API_KEY: ${GOOGLE_API_KEY:-}
      STRIPE_SECRET_KEY: ${STRIPE_SECRET_KEY:-}
      SMTP_URL: ${SMTP_URL:-}
      QUEUE_READS_OLD_TEXTS: ${QUEUE_READS_OLD_TEXTS:-}
    volumes:
      - secrets:/secrets
      - orchestrator_secrets:/granted/orchestrator
      - payment_secrets:/granted/payment
      - fraud_detection_secrets:/granted/fraud_detection
      - suggestions_secrets:/granted/suggestions
      - order_queue_secrets:/granted/order_queue
      - postgres_secrets:/granted/postgres
      - back_office_secrets:/granted/back_office
      - operator_secrets:/granted/operator
      - ${GOOGLE_API_KEY_FILE:-/dev/null}:/run/google_api_key:ro
      - ${STRIPE_SECRET_KEY_FILE:-/dev/null}:/run/stripe_secret_key:ro
      - ${SMTP_URL_FILE:-/dev/null}:/run/smtp_url:ro

  # A one-off job that issues the initial certificates.
  certificates:
    # The certificate authority writes each process's certificate to a separate volume, that process's TLS_DIR.
    <<: &authority
      <<: *service
      network_mode: none
      mem_limit: 128m
      environment:
        <<: *log-settings
        AUTHORITY_DIR: /data
        GRANTED_DIR: /granted
        PARTICIPANTS: ${PARTICIPANTS:-}
        IDENTITIES: >-
          orchestrator/orchestrator
          transaction_verification/transaction_verification fraud_detection/fraud_detection suggestions/suggestions
          order_queue/order_queue_1 order_queue/order_queue_2 order_queue/order_queue_3
          order_executor/order_executor_1 order_executor/order_executor_2 order_executor/order_executor_3
          order_executor/order_executor_4
          db_node/db-node1 db_node/db-node2 db_node/db-node3
          payment/payment-service
          etcd/etcd_1 etcd/etcd_2 etcd/etcd_3
          operator/operator
          lab/lab
          back_office/back_office
      volumes:
        - authority:/data
        - orchestrator_identity:/granted/orchestrator
        - transaction_verification_identity:/granted/transaction_verification
        - fraud_detection_identity:/granted/fraud_detection
        - suggestions_identity:/granted/suggestions
        - order_queue_1_identity:/granted/order_queue_1
        - order_queue_2_identity:/granted/order_queue_2
        - order_queue_3_identity:/granted/order_queue_3
        - order_executor_1_identity:/granted/order_executor_1
        - order_executor_2_identity:/granted/order_executor_2
        - order_executor_3_identity:/granted/order_executor_3
        - order_executor_4_identity:/granted/order_executor_4
        - db-node1_identity:/granted/db-node1
        - db-node2_identity:/granted/db-node2
        - db-node3_identity:/granted/db-node3
        - payment-service_identity:/granted/payment-service
        - etcd_1_identity:/granted/etcd_1
        - etcd_2_identity:/granted/etcd_2
        - etcd_3_identity:/granted/etcd_3
        - operator_identity:/granted/operator
        - lab_identity:/granted/lab
        - back_office_identity:/granted/back_office
    command: docker/make-certificates.sh
    user: root
    # Needed to chown the new volumes to the services' user, and then to switch to that user.
    cap_add: [CHOWN, SETGID, SETUID]
    restart: "no"
    depends_on:
      secrets:
        condition: service_completed_successfully

  # Renews the certificates.
  authority:
    <<: *authority
    command: python -m utils.identity keep
    depends_on:
      certificates:
        condition: service_completed_successfully
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "timeout", "--signal=KILL", "8", "docker/check-certificate.sh", "/granted/operator"]

  # One command, as in `docker compose run --rm operator audit`.
  operator:
    # Runs the command `bookstore` in the host's folder ./backups (docs/operate/containers.md).
    <<: &operator
      <<: *service
      entrypoint: /app/docker/operator.sh
      working_dir: /backups
      user: root
      # Needed to become the folder's owner, and to read the files of the services' user nevertheless.
      cap_add: [DAC_OVERRIDE, SETGID, SETUID]
      mem_limit: 1024m
      environment:
        <<: *addresses
        REMOTE_SHOP: "on"
        ORCHESTRATOR: orchestrator:5000
        ORDER_ID_KEY_FILE: /run/secrets/order_id_key
        DATABASE_URL_FILE: /run/secrets/database_url
        BACKUP_ENCRYPT_TO: ${BACKUP_ENCRYPT_TO:-}
        # The Today page names the folder as it is on the host.
        BACKUP_DIR_ON_HOST: ${BACKUP_DIR:-./backups}
      volumes:
        # With SELinux, a container may use a folder of the host only if `z` has relabelled it.
        - ${BACKUP_DIR:-./backups}:/backups:z
        - operator_secrets:/run/secrets:ro
        # /shop has the layout of a local data directory.
        - operator_secrets:/shop/secrets:ro
        - back_office:/shop/back_office:ro
        - operator_identity:/run/identity:ro
      networks: [verification, core, payments, order_records]
    profiles: [tools]
    restart: "no"
    command: --help

  # Backups on a schedule, while the shop is live. It has no health check: the Today page reports its failures.
  backups:
    <<: *operator
    # A schedule removes old files of its name, and the owner's own schedule may use shop.backup.
    command: backup live.backup --every ${BACKUP_EVERY:-6h} --keep ${BACKUP_KEEP:-28} --when live
    # This also makes `up --detach` return only when the shop is ready, which scripts rely on.
    depends_on:
      orchestrator:
        condition: service_healthy

  # `--profile backups` adds this schedule, which backs up a demonstration shop too.
  demonstration_backups:
    <<: *operator
    profiles: [backups]
    command: backup shop.backup --every ${BACKUP_EVERY:-6h} --keep ${BACKUP_KEEP:-28} --when always

  # Fills the empty volumes from a backup: `docker compose run --rm restore FILE`.
  restore:
    <<: *operator
    profiles: [tools]
    restart: "no"
    entrypoint: /app/docker/restore.sh
    # Needed to read the archive, and to give the restored files to the services' user.
    cap_add: [CHOWN, DAC_OVERRIDE]
    tmpfs: ["/tmp:size=32m", "/shop:size=1m"]
    environment:
      REMOTE_SHOP: "on"
      DATABASE_URL_FILE: /run/secrets/database_url
      SAMPLE_BOOKS: ${SAMPLE_BOOKS:-on}
    volumes:
      - ${BACKUP_DIR:-./backups}:/backups:ro,z
      - operator_secrets:/run/secrets:ro
      - secrets:/shop/secrets
      - order_queue_1:/shop/order_queue_1
      - order_queue_2:/shop/order_queue_2
      - order_queue_3:/shop/order_queue_3
      - order_executor_1:/shop/order_executor_1
      - order_executor_2:/shop/order_executor_2
      - order_executor_3:/shop/order_executor_3
      - db-node1:/shop/db-node1
      - db-node2:/shop/db-node2
      - db-node3:/shop/db-node3
      - payment-service:/shop/payment-service
      - back_office:/shop/back_office
    networks: [order_records]
    depends_on:
      postgres:
        condition: service_healthy

  # A load generator that keeps buying and restocking sample books. It exits if the shop is live.
  load:
    <<: *service
    profiles: [load]
    command: python -m benchmarks.load orchestrator:5000 --clients ${LOAD_CLIENTS:-8}
    restart: "no"
    environment: {<<: [*log-settings, *database-client]}
    volumes: [operator_identity:/run/identity:ro]
    networks: [page, stock]
    depends_on:
      orchestrator:
        condition: service_healthy

  # Grafana and its data stores. The settings in docker/observability.env start it and send all telemetry to it.
  grafana:
    profiles: [observability]
    image: grafana/otel-lgtm:0.31.0
    restart: unless-stopped
    mem_limit: 2g
    # Every service that sends telemetry is on at least one of these networks.
    networks: [verification, core, payments]
    ports: ["127.0.0.1:3000:3000", "127.0.0.1:4317:4317", "127.0.0.1:4318:4318"]
    volumes:
      - ./docker/grafana:/otel-lgtm/bookstore:ro,z
      - ./docker/grafana/dashboards.yaml:/otel-lgtm/grafana/conf/provisioning/dashboards/bookstore.yaml:ro,z
      - ./docker/grafana/alerts.yaml:/otel-lgtm/grafana/conf/provisioning/alerting/bookstore.yaml:ro,z

  # Fault injection for tests. It keeps the volumes of docker/small-volumes.yaml mounted, and provides bad-network.sh.
  chaos:
    profiles: [chaos]
    image: ${IMAGE_PREFIX:-bookstore}-chaos
    pull_policy: never
    build:
      context: .
      dockerfile: docker/chaos.Dockerfile
    init: true
    network_mode: none
    # The tmpfs volumes count against this limit. Tests fill up to four of them, 128 MiB each, at a time.
    mem_limit: 768m

# Internal networks have no external access. The others need it for published ports or outgoing calls.
networks:
  page:
  verification:
  core:
  payments: {internal: true}
  # The payment service is the only member, and calls Stripe from here.
  payment_provider:
  order_records: {internal: true}
  book_vectors: {internal: true}
  stock: {internal: true}

volumes:
  secrets:
  orchestrator_secrets:
  payment_secrets:
  fraud_detection_secrets:
  suggestions_secrets:
  order_queue_secrets:
  postgres_secrets:
  back_office_secrets:
  operator_secrets:
  authority:
  orchestrator_identity:
  transaction_verification_identity:
  fraud_detection_identity:
  suggestions_identity:
  order_queue_1_identity:
  order_queue_2_identity:
  order_queue_3_identity:
  order_executor_1_identity:
  order_executor_2_identity:
  order_executor_3_identity:
  order_executor_4_identity:
  db-node1_identity:
  db-node2_identity:
  db-node3_identity:
  payment-service_identity:
  # For docker/etcd.yaml.
  etcd_1_identity:
  etcd_2_identity:
  etcd_3_identity:
  operator_identity:
  lab_identity:
  back_office_identity:
  recording:
  live_marker:
  orchestrator_supervisor:
  transaction_verification_supervisor:
  fraud_detection_supervisor:
  suggestions_supervisor:
  order_queue_1_supervisor:
  order_queue_2_supervisor:
  order_queue_3_supervisor:
  order_executor_1_supervisor:
  order_executor_2_supervisor:
  order_executor_3_supervisor:
  order_executor_4_supervisor:
  db-node1_supervisor:
  db-node2_supervisor:
  db-node3_supervisor:
  payment-service_supervisor:
  # The lab's link, for docker/announce.sh.
  lab:
  # The embedding model, if the image lacks it.
  model:
  postgres:
  order_queue_1:
  order_queue_2:
  order_queue_3:
  order_executor_1:
  order_executor_2:
  order_executor_3:
  order_executor_4:
  db-node1:
  db-node2:
  db-node3:
  payment-service:
  back_office:
