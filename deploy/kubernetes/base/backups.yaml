# Backups on a schedule. operator-commands.yaml adds the pod's settings.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: backups}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 10Gi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: backups}
spec:
  replicas: 1
  # The old pod must release the volume first.
  strategy: {type: Recreate}
  selector: {matchLabels: {app: backups}}
  template:
    metadata: {labels: {app: backups}}
    spec:
      containers:
        - name: backups
          image: bookstore-services
          # With --when, a wrong setting is reported on the Today page, and does not make the pod exit.
          command: [bookstore, backup, shop.backup, --every, $(BACKUP_EVERY), --keep, $(BACKUP_KEEP), --when, always]
          workingDir: /backups
          volumeMounts:
            - {name: backups, mountPath: /backups}
      volumes:
        - name: backups
          persistentVolumeClaim: {claimName: backups}
