# PostgreSQL stores books, vectors, covers and order records. Checkout works without PostgreSQL.
apiVersion: v1
kind: Service
metadata: {name: postgres}
spec:
  clusterIP: None
  selector: {app: postgres}
  ports: [{name: postgres, port: 5432, targetPort: postgres}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: postgres}
spec:
  serviceName: postgres
  replicas: 1
  selector: {matchLabels: {app: postgres}}
  template:
    metadata: {labels: {app: postgres}}
    spec:
      terminationGracePeriodSeconds: 10
      containers:
        - name: postgres
          image: bookstore-postgres
          # This lock also keeps out a server of release 1.3 or earlier, whose postgres.sh takes no lock of its own.
          command: [flock, --verbose, --nonblock, --no-fork, /data/lock, postgres.sh]
          ports: [{name: postgres, containerPort: 5432}]
          env:
            - {name: POSTGRES_PASSWORD_FILE, value: /run/secrets/postgres_password}
          # The server accepts connections during crash recovery too, so a long recovery is not interrupted.
          livenessProbe:
            tcpSocket: {port: postgres}
            periodSeconds: 30
            timeoutSeconds: 10
            failureThreshold: 6
          # The full path bypasses Debian's Perl wrapper. The program times out by itself, so nothing has to kill it.
          readinessProbe:
            exec: {command: [/usr/lib/postgresql/17/bin/pg_isready, --quiet, --host=127.0.0.1, --timeout=5]}
            periodSeconds: 10
            timeoutSeconds: 10
          resources:
            requests: {cpu: 200m, memory: 128Mi}
            limits: {cpu: "1", memory: 1536Mi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
      volumes:
        - name: secrets
          secret: {secretName: postgres-secrets, defaultMode: 0440}
