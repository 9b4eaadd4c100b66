# Serves the shop at https://SHOP_DOMAIN through Caddy, and publishes nothing else (docs/operate/containers.md):
# cp docker/https.env .env, edit it, and run docker compose up --build --detach

# Caddy shares a network with only the three servers behind it. They trust X-Forwarded-For from that network.
x-trusted: &trusted
  TRUSTED_PROXIES: ${PROXY_SUBNET:-10.254.80.0/28}

# A shop on the internet has no lab. If this variable is empty, no service has a supervisor or accepts the lab's calls.
x-obeys-no-lab: &obeys-no-lab
  LIVE_MARKER_PATH: ""

services:
  caddy:
    image: ${IMAGE_PREFIX:-bookstore}-caddy
    pull_policy: never
    build:
      context: .
      dockerfile: docker/caddy.Dockerfile
      args:
        CADDY_IMAGE: ${CADDY_IMAGE:-caddy:2}
    init: true
    restart: unless-stopped
    stop_grace_period: 10s
    read_only: true
    tmpfs: ["/tmp:size=32m"]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    pids_limit: 128
    cpus: 1.0
    mem_limit: 256m
    # Lets an unprivileged user listen on ports 80 and 443. Docker sets this by default, but Podman does not.
    sysctls: {net.ipv4.ip_unprivileged_port_start: "0"}
    environment:
      SHOP_DOMAIN: ${SHOP_DOMAIN:?set it to the shop's domain, as in docker/https.env}
      ACME_CA: ${ACME_CA:-https://acme-v02.api.letsencrypt.org/directory}
    # The certificates and the ACME account.
    volumes: [caddy:/data]
    networks: [internet, proxy]
    # IPv4 only: Docker relays IPv6 connections through a proxy of its own, which hides the visitors' addresses.
    ports: ["${HTTP_ADDRESS:-0.0.0.0:80}:80", "${HTTPS_ADDRESS:-0.0.0.0:443}:443"]
    logging:
      driver: json-file
      options: {max-size: 10m, max-file: "3", mode: non-blocking, max-buffer-size: 4m}
    healthcheck:
      interval: 30s
      timeout: 10s
      retries: 6
      start_period: 180s
      test: ["CMD", "timeout", "--signal=KILL", "8", "check-served-certificate.sh"]

  orchestrator:
    environment:
      <<: [*trusted, *obeys-no-lab]
      BACK_OFFICE_URL: https://${SHOP_DOMAIN}
      CORS_ORIGINS: https://${SHOP_DOMAIN}
      SHOP_URL: https://${SHOP_DOMAIN}
    networks: [proxy]

  frontend:
    environment:
      <<: *trusted
      BACK_OFFICE_URL: https://${SHOP_DOMAIN}
      SHOP_URL: https://${SHOP_DOMAIN}
      LAB_LINK_PATH: ""
    networks: [proxy]

  back_office:
    environment:
      <<: *trusted
      BACK_OFFICE_URL: https://${SHOP_DOMAIN}
      SHOP_URL: https://${SHOP_DOMAIN}
      TLS_PROXY: caddy:443
    networks: [proxy]

  transaction_verification: {environment: *obeys-no-lab}
  fraud_detection: {environment: *obeys-no-lab}
  suggestions: {environment: *obeys-no-lab}
  order_queue_1: {environment: *obeys-no-lab}
  order_queue_2: {environment: *obeys-no-lab}
  order_queue_3: {environment: *obeys-no-lab}
  order_executor_1: {environment: *obeys-no-lab}
  order_executor_2: {environment: *obeys-no-lab}
  order_executor_3: {environment: *obeys-no-lab}
  order_executor_4: {environment: *obeys-no-lab}
  db-node1: {environment: *obeys-no-lab}
  db-node2: {environment: *obeys-no-lab}
  db-node3: {environment: *obeys-no-lab}
  payment-service: {environment: *obeys-no-lab}

  # Unlike a profile, this also removes a lab that is already running.
  lab:
    deploy: {replicas: 0}

networks:
  internet:
  proxy:
    internal: true
    ipam:
      config: [{subnet: "${PROXY_SUBNET:-10.254.80.0/28}"}]

volumes:
  caddy:
