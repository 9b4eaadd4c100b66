# The certificate authority creates and renews every `-tls` Secret, and keeps its own keys in the Secret `authority-ca`.
# No manifest has those Secrets, so `kubectl apply` cannot put old certificates back.
apiVersion: v1
kind: ServiceAccount
metadata: {name: authority}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: authority}
rules:
  - apiGroups: [""]
    resources: [secrets]
    # A missing Secret is created by a server-side apply, which needs both `patch` and `create`.
    verbs: [get, update, patch, create]
    resourceNames:
      - authority-ca
      - back-office-tls
      - db-node-tls
      - fraud-detection-tls
      - operator-tls
      - orchestrator-tls
      - order-executor-tls
      - order-queue-tls
      - payment-tls
      - suggestions-tls
      - transaction-verification-tls
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: authority}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: authority}
subjects: [{kind: ServiceAccount, name: authority}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: authority}
spec:
  replicas: 1
  selector: {matchLabels: {app: authority}}
  template:
    metadata: {labels: {app: authority}}
    spec:
      serviceAccountName: authority
      terminationGracePeriodSeconds: 10
      containers:
        - name: authority
          image: bookstore-services
          command: [python, -m, deploy.kubernetes.authority]
          ports: [{name: health, containerPort: 8090}]
          env:
            - {name: CERTIFICATE_HOURS, value: "720"}
          startupProbe:
            httpGet: {path: /livez, port: health}
            periodSeconds: 2
            timeoutSeconds: 4
            failureThreshold: 90
          livenessProbe:
            httpGet: {path: /livez, port: health}
            periodSeconds: 30
            timeoutSeconds: 4
            failureThreshold: 6
          # The pod is not ready while renewal fails.
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 10
            timeoutSeconds: 4
            failureThreshold: 3
          resources:
            requests: {cpu: 10m, memory: 48Mi}
            limits: {cpu: "1", memory: 128Mi}
          volumeMounts:
            - {name: account, mountPath: /run/account, readOnly: true}
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
      volumes:
        - name: account
          projected:
            defaultMode: 0440
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 3600}
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
        # The seed, which is read only while `authority-ca` is empty.
        - name: secrets
          secret: {secretName: authority-secrets, defaultMode: 0440}
---
# No selector matches the API server, and its address differs between clusters. Add its port if it has another one.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: authority}
spec:
  podSelector: {matchLabels: {app: authority}}
  policyTypes: [Egress]
  egress:
    - ports: [{port: 443}, {port: 6443}]
