# Alerts that need an operator. Each rule queries Prometheus (A) and compares the result with a threshold (B).
# The first two rules define the YAML anchors that the others use.
# Annotations use .Labels, because provisioning may take a dollar sign for an environment variable.
# By default, Grafana alerts if a query has no data, which is normal for a shop without certificates.
# docs/operate/observability.md explains the parts that the queries share.
apiVersion: 1

groups:
  - orgId: 1
    name: bookstore
    folder: Bookstore
    interval: 30s
    rules:
      # The `or` keeps a cluster with no live node in the result.
      - uid: no-leader
        title: A cluster has no leader
        <<: &rule {condition: B, noDataState: OK}
        for: 1m
        annotations:
          summary: Orders are blocked. Check which nodes of {{ .Labels.job }} are running (`make status`), and read their logs.
        data:
          - <<: &query {refId: A, relativeTimeRange: {from: 600, to: 0}, datasourceUid: prometheus}
            model:
              <<: &instant {refId: A, instant: true}
              expr: >-
                max by (job) (bookstore_cluster_leading and on (instance) (up == 1 or bookstore_report_expiry_seconds > time()))
                or 0 * max by (job) (last_over_time(bookstore_cluster_leading[1d]))
          - <<: &comparison {refId: B, datasourceUid: __expr__}
            model:
              <<: &threshold {refId: B, type: threshold, expression: A}
              conditions: [{evaluator: {type: lt, params: [1]}}]
      # The leader's voters outnumber the working nodes if one is down, and are fewer if a running one was removed.
      - uid: few-voters
        title: A cluster has too few voters
        <<: *rule
        for: 5m
        annotations:
          summary: Another failure may stop {{ .Labels.job }}. `bookstore cluster status` names the cause and the remedy.
        data:
          - <<: *query
            model:
              <<: *instant
              expr: >-
                abs(max by (job) (bookstore_cluster_voters and on (instance)
                topk by (job) (1, bookstore_cluster_term and bookstore_cluster_leading == 1 and on (instance) (up == 1 or bookstore_report_expiry_seconds > time())))
                - count by (job) (bookstore_cluster_term and on (instance) (up == 1 or bookstore_report_expiry_seconds > time()) unless bookstore_cluster_doubt == 1))
          - &above-zero
            <<: *comparison
            model: {<<: *threshold, conditions: [{evaluator: {type: gt, params: [0]}}]}
      - uid: disk-fault
        title: A node has a disk fault
        <<: *rule
        for: 0s
        annotations:
          summary: Check the disk of {{ .Labels.instance }}. `bookstore cluster status` says what was damaged.
        data:
          - <<: *query
            model:
              <<: *instant
              expr: >-
                max by (instance) (bookstore_cluster_disk_fault and on (instance) (up == 1 or bookstore_report_expiry_seconds > time()))
          - *above-zero
      - uid: queue-grows
        title: Orders pile up
        <<: *rule
        for: 2m
        annotations:
          summary: The executors have no leader, or a participant of two-phase commit is unavailable.
        data:
          - <<: *query
            model:
              <<: *instant
              expr: >-
                max(bookstore_orders_pending and on (instance)
                topk by (job) (1, bookstore_cluster_term and bookstore_cluster_leading == 1 and on (instance) (up == 1 or bookstore_report_expiry_seconds > time())))
                or max(bookstore_orders_pending and on (instance) (up == 1 or bookstore_report_expiry_seconds > time()))
          - <<: *comparison
            model: {<<: *threshold, conditions: [{evaluator: {type: gt, params: [100]}}]}
      - uid: orders-unrecorded
        title: PostgreSQL does not get the orders
        <<: *rule
        for: 5m
        annotations:
          summary: PostgreSQL is unavailable or slow. At QUEUE_UNRECORDED_MAX the shop refuses new orders.
        data:
          - <<: *query
            model:
              <<: *instant
              expr: >-
                max(bookstore_orders_unrecorded and on (instance)
                topk by (job) (1, bookstore_cluster_term and bookstore_cluster_leading == 1 and on (instance) (up == 1 or bookstore_report_expiry_seconds > time())))
                or max(bookstore_orders_unrecorded and on (instance) (up == 1 or bookstore_report_expiry_seconds > time()))
          - <<: *comparison
            model: {<<: *threshold, conditions: [{evaluator: {type: gt, params: [10000]}}]}
      - uid: disk-fills
        title: A disk is nearly full
        <<: *rule
        for: 5m
        annotations:
          summary: Free disk space on {{ .Labels.instance }}. A node with a full disk cannot take part in its cluster.
        data:
          - <<: *query
            model:
              <<: *instant
              expr: >-
                max by (instance) (system_filesystem_usage_bytes{system_filesystem_state="used"} / ignoring (system_filesystem_state) sum without (system_filesystem_state) (system_filesystem_usage_bytes)
                and on (instance) (up == 1 or bookstore_report_expiry_seconds > time()))
          - <<: *comparison
            model: {<<: *threshold, conditions: [{evaluator: {type: gt, params: [0.9]}}]}
      - uid: certificate-ends
        title: A certificate ends soon
        <<: *rule
        for: 5m
        annotations:
          summary: The certificate of {{ .Labels.instance }} was not renewed. Check that the `authority` service is running.
        data:
          - <<: *query
            model:
              <<: *instant
              expr: >-
                min by (instance) (bookstore_certificate_end_seconds
                and on (instance) (up == 1 or bookstore_report_expiry_seconds > time())) - time()
          - <<: *comparison
            model: {<<: *threshold, conditions: [{evaluator: {type: lt, params: [10800]}}]}
      - uid: alarm
        title: Something happened that no expected fault explains
        <<: *rule
        for: 0s
        annotations:
          summary: "Look for \"alarm\" in the logs."
        data:
          - <<: *query
            model:
              <<: *instant
              expr: >-
                sum(max_over_time(bookstore_alarms_total[10m]) - last_over_time(bookstore_alarms_total[1h] offset 10m)
                or max_over_time(bookstore_alarms_total[10m])) or vector(0)
          - *above-zero
      - uid: faults-of-ours
        title: Customers get errors
        <<: *rule
        for: 2m
        annotations:
          summary: Check the orchestrator's /readyz to see which component is not ready.
        data:
          - <<: *query
            model:
              <<: *instant
              expr: >-
                sum(rate(http_server_request_duration_seconds_count{http_response_status_code=~"5..", http_route!~"/(healthz|readyz|readyz/checkout)"}[5m])) or vector(0)
          - <<: *comparison
            model: {<<: *threshold, conditions: [{evaluator: {type: gt, params: [0.1]}}]}
