# A suite in four shards as an Indexed Job (Kubernetes 1.29 or later), and a Job that merges them.
# kubernetes.sh runs both.
# Replace the image by one of yours, with `grudge`, the tested systems and /chaos/nightly.toml.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: grudge-store
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests: { storage: 50Gi }
---
apiVersion: batch/v1
kind: Job
metadata:
  name: grudge-shards
spec:
  completionMode: Indexed
  completions: 4
  parallelism: 4
  backoffLimitPerIndex: 1
  activeDeadlineSeconds: 9000
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: shard
          image: registry.example.com/chaos:1
          # A verdict (exit code 1 or 2) is for the merge to report. Only a failure of the harness is tried again.
          command:
            - sh
            - -c
            - |
              shard=`expr "$JOB_COMPLETION_INDEX" + 1`
              grudge suite /chaos/nightly.toml --seed "$SEED" --shard "$shard/4" --budget 1h --store /store
              test $? -le 2
          envFrom: [configMapRef: { name: grudge-night }]
          # Grudge creates namespaces, bridges and mounts.
          securityContext: { privileged: true }
          resources:
            requests: { cpu: "2", memory: 4Gi }
          volumeMounts: [{ name: store, mountPath: /store }]
      volumes: [{ name: store, persistentVolumeClaim: { claimName: grudge-store } }]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: grudge-merge
spec:
  # A Job cannot wait for another: this one is resumed when the shards have ended.
  suspend: true
  backoffLimit: 0
  # This counts from the moment at which it is resumed.
  activeDeadlineSeconds: 900
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: merge
          image: registry.example.com/chaos:1
          command: [sh, -c, 'grudge suite merge /store --seed "$SEED" --against /store --store /store']
          envFrom: [configMapRef: { name: grudge-night }]
          volumeMounts: [{ name: store, mountPath: /store }]
      volumes: [{ name: store, persistentVolumeClaim: { claimName: grudge-store } }]
