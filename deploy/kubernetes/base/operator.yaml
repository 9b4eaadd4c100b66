# An idle pod for `kubectl exec deployment/operator -- bookstore ...`. It has no claim, so it can run on any machine.
# operator-commands.yaml adds its settings.
apiVersion: apps/v1
kind: Deployment
metadata: {name: operator}
spec:
  replicas: 1
  selector: {matchLabels: {app: operator}}
  template:
    metadata: {labels: {app: operator}}
    spec:
      containers:
        - name: operator
          image: bookstore-services
          command: [sleep, infinity]
          workingDir: /data
          volumeMounts:
            - {name: data, mountPath: /data}
      volumes:
        - name: data
          emptyDir: {}
