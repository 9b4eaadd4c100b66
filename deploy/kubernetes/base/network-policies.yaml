# All connections are denied, except those that the table in utils/identity/permissions.py needs. These policies do not
# affect probes, `kubectl exec` and `port-forward`.
apiVersion: v1
kind: List
# kustomize keeps only the items. This key defines the parts that they share.
x-shared:
  - &policy {apiVersion: networking.k8s.io/v1, kind: NetworkPolicy}
  - &internet
    ipBlock:
      cidr: 0.0.0.0/0
      except: [10.0.0.0/8, 100.64.0.0/10, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16]
  - &to-public-https
    to: [*internet]
    ports: [{port: 443}]
  - &to-queue
    to: [{podSelector: {matchExpressions: [{key: app, operator: In, values: [order-queue]}]}}]
    ports: [{port: 50054}]
  - &to-executors
    to: [{podSelector: {matchExpressions: [{key: app, operator: In, values: [order-executor]}]}}]
    ports: [{port: 50051}]
  - &to-database
    to: [{podSelector: {matchExpressions: [{key: app, operator: In, values: [db-node]}]}}]
    ports: [{port: 50052}]
  - &to-participants
    to: [{podSelector: {matchLabels: {participant: "true"}}}]
    ports: [{port: 50053}]
  - &to-postgres
    to: [{podSelector: {matchExpressions: [{key: app, operator: In, values: [postgres]}]}}]
    ports: [{port: 5432}]
  - &to-transaction-verification
    to: [{podSelector: {matchExpressions: [{key: app, operator: In, values: [transaction-verification]}]}}]
    ports: [{port: 50052}]
  - &to-fraud-detection
    to: [{podSelector: {matchExpressions: [{key: app, operator: In, values: [fraud-detection]}]}}]
    ports: [{port: 50051}]
  - &to-suggestions
    to: [{podSelector: {matchExpressions: [{key: app, operator: In, values: [suggestions]}]}}]
    ports: [{port: 50053}]
  - &to-orchestrator
    to: [{podSelector: {matchExpressions: [{key: app, operator: In, values: [orchestrator]}]}}]
    ports: [{port: 5000}]
items:
  - <<: *policy
    metadata: {name: nobody}
    spec:
      podSelector: {}
      policyTypes: [Ingress, Egress]
  # DNS is allowed to any address. NodeLocal DNSCache and Cloud DNS run outside the pod network, where no selector
  # matches, and at addresses that differ between clusters.
  - <<: *policy
    metadata: {name: names}
    spec:
      podSelector: {}
      policyTypes: [Egress]
      egress:
        - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
  - <<: *policy
    metadata: {name: customers}
    spec:
      podSelector: {matchLabels: {edge: "true"}}
      policyTypes: [Ingress]
      ingress:
        - ports: [{port: page}, {port: rest}]
  # The frontend forwards the requests for book pages, covers, invoices and the sitemap.
  - <<: *policy
    metadata: {name: frontend}
    spec:
      podSelector: {matchLabels: {app: frontend}}
      policyTypes: [Egress]
      egress: [*to-orchestrator]
  # The generative AI providers' APIs are on the public internet, so allow HTTPS to non-private addresses.
  - <<: *policy
    metadata: {name: generative-ai}
    spec:
      podSelector: {matchExpressions: [{key: app, operator: In, values: [fraud-detection, suggestions]}]}
      policyTypes: [Egress]
      egress: [*to-public-https]
  # The payment service calls Stripe.
  - <<: *policy
    metadata: {name: payment-provider}
    spec:
      podSelector: {matchLabels: {app: payment}}
      policyTypes: [Egress]
      egress: [*to-public-https]
  # The orchestrator and the back office send email through a public mail server, with TLS (465) or STARTTLS (587).
  - <<: *policy
    metadata: {name: mail}
    spec:
      podSelector: {matchExpressions: [{key: app, operator: In, values: [orchestrator, back-office]}]}
      policyTypes: [Egress]
      egress:
        - to: [*internet]
          ports: [{port: 465}, {port: 587}]
  - <<: *policy
    metadata: {name: order-queue}
    spec:
      podSelector: {matchLabels: {app: order-queue}}
      policyTypes: [Ingress, Egress]
      ingress:
        - from:
            - podSelector: {matchExpressions: [{key: app, operator: In, values: [order-queue, order-executor, db-node, orchestrator]}]}
          ports: [{port: 50054}]
      egress: [*to-executors, *to-database, *to-postgres, *to-queue]
  - <<: *policy
    metadata: {name: order-executor}
    spec:
      podSelector: {matchLabels: {app: order-executor}}
      policyTypes: [Ingress, Egress]
      ingress:
        - from:
            - podSelector: {matchExpressions: [{key: app, operator: In, values: [order-executor, order-queue, db-node, orchestrator]}]}
            - podSelector: {matchLabels: {participant: "true"}}
          ports: [{port: 50051}]
      egress: [*to-executors, *to-database, *to-participants, *to-queue]
  - <<: *policy
    metadata: {name: db-node}
    spec:
      podSelector: {matchLabels: {app: db-node}}
      policyTypes: [Ingress, Egress]
      ingress:
        - from:
            - podSelector: {matchExpressions: [{key: app, operator: In, values: [db-node, order-executor, order-queue, suggestions, orchestrator]}]}
          ports: [{port: 50052}]
      egress: [*to-queue, *to-executors, *to-database]
  - <<: *policy
    metadata: {name: participants}
    spec:
      # This policy covers the participants of two-phase commit, except the database.
      podSelector: {matchLabels: {participant: "true"}}
      policyTypes: [Ingress, Egress]
      ingress:
        - from:
            - podSelector: {matchExpressions: [{key: app, operator: In, values: [order-executor, orchestrator]}]}
            - podSelector: {matchExpressions: [{key: app, operator: In, values: [back-office, operator, backups]}]}
          ports: [{port: 50053}]
      egress: [*to-executors]
  - <<: *policy
    metadata: {name: payment}
    spec:
      podSelector: {matchLabels: {app: payment}}
      policyTypes: [Ingress, Egress]
      ingress:
        - from:
            - podSelector: {matchLabels: {app: payment}}
          ports: [{port: 50053}]
      egress:
        - to:
            - podSelector: {matchLabels: {app: payment}}
          ports: [{port: 50053}]
  - <<: *policy
    metadata: {name: transaction-verification}
    spec:
      podSelector: {matchLabels: {app: transaction-verification}}
      policyTypes: [Ingress, Egress]
      ingress:
        - from:
            - podSelector: {matchExpressions: [{key: app, operator: In, values: [fraud-detection, suggestions, orchestrator]}]}
          ports: [{port: 50052}]
      egress: [*to-fraud-detection, *to-suggestions]
  - <<: *policy
    metadata: {name: fraud-detection}
    spec:
      podSelector: {matchLabels: {app: fraud-detection}}
      policyTypes: [Ingress, Egress]
      ingress:
        - from:
            - podSelector: {matchExpressions: [{key: app, operator: In, values: [transaction-verification, suggestions, orchestrator]}]}
          ports: [{port: 50051}]
      egress: [*to-transaction-verification, *to-suggestions]
  - <<: *policy
    metadata: {name: suggestions}
    spec:
      podSelector: {matchLabels: {app: suggestions}}
      policyTypes: [Ingress, Egress]
      ingress:
        - from:
            - podSelector: {matchExpressions: [{key: app, operator: In, values: [transaction-verification, fraud-detection, orchestrator]}]}
          ports: [{port: 50053}]
      egress: [*to-postgres, *to-database, *to-transaction-verification, *to-fraud-detection]
  - <<: *policy
    metadata: {name: postgres}
    spec:
      podSelector: {matchLabels: {app: postgres}}
      policyTypes: [Ingress]
      ingress:
        - from:
            - podSelector: {matchExpressions: [{key: app, operator: In, values: [order-queue, suggestions, operator, backups]}]}
          ports: [{port: 5432}]
  - <<: *policy
    metadata: {name: orchestrator}
    spec:
      podSelector: {matchLabels: {app: orchestrator}}
      policyTypes: [Ingress, Egress]
      # The frontend keeps its access if an overlay restricts the policy "customers".
      ingress:
        - from:
            - podSelector: {matchExpressions: [{key: app, operator: In, values: [frontend, operator]}]}
          ports: [{port: 5000}]
      egress: [*to-transaction-verification, *to-fraud-detection, *to-suggestions, *to-queue, *to-executors, *to-database, *to-participants]
  # The back office and the operator call every gRPC service, if only for its health. Backups need only the stored data.
  - <<: *policy
    metadata: {name: owner-to-clusters}
    spec:
      podSelector: {matchExpressions: [{key: app, operator: In, values: [back-office, operator, backups]}]}
      policyTypes: [Egress]
      egress: [*to-executors, *to-database, *to-participants, *to-queue]
  - <<: *policy
    metadata: {name: clusters-from-owner}
    spec:
      podSelector: {matchExpressions: [{key: app, operator: In, values: [order-executor, db-node, order-queue]}]}
      policyTypes: [Ingress]
      ingress:
        - from:
            - podSelector: {matchExpressions: [{key: app, operator: In, values: [back-office, operator, backups]}]}
          ports: [{port: grpc}]
  - <<: *policy
    metadata: {name: owner-to-verification}
    spec:
      podSelector: {matchExpressions: [{key: app, operator: In, values: [back-office, operator]}]}
      policyTypes: [Egress]
      egress: [*to-fraud-detection, *to-transaction-verification, *to-suggestions]
  - <<: *policy
    metadata: {name: verification-from-owner}
    spec:
      podSelector: {matchExpressions: [{key: app, operator: In, values: [fraud-detection, transaction-verification, suggestions]}]}
      policyTypes: [Ingress]
      ingress:
        - from:
            - podSelector: {matchExpressions: [{key: app, operator: In, values: [back-office, operator]}]}
          ports: [{port: grpc}]
  - <<: *policy
    metadata: {name: operator-to-postgres}
    spec:
      podSelector: {matchExpressions: [{key: app, operator: In, values: [operator, backups]}]}
      policyTypes: [Egress]
      egress: [*to-postgres]
  - <<: *policy
    metadata: {name: operator-to-orchestrator}
    spec:
      podSelector: {matchLabels: {app: operator}}
      policyTypes: [Egress]
      egress: [*to-orchestrator]
