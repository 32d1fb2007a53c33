# Three daemons with volumes of their own, and the Redis protocol at hearsay:6379. Build config/Containerfile, push the image, and
# write its name below. Then:
#
#   (umask 077; hearsay network-key > fleet.key; openssl rand -hex 24 > redis-password)
#   kubectl create secret generic hearsay --from-file=fleet.key --from-file=redis-password
#   kubectl apply -f statefulset.yaml
#   kubectl exec hearsay-0 -- hearsay members
#
# docs/internals/packaging.md#the-manifests explains the settings.

# How daemons find each other. It lists unready pods too: none is ready before they have met.
apiVersion: v1
kind: Service
metadata:
  name: hearsay-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: hearsay }
  ports:
    - { name: peers, port: 4001, targetPort: peers }
---
# For applications. It lists only pods that have the map.
apiVersion: v1
kind: Service
metadata:
  name: hearsay
spec:
  # The connections of one client go to one daemon, so the client reads its own writes.
  sessionAffinity: ClientIP
  selector: { app.kubernetes.io/name: hearsay }
  ports:
    - { name: redis, port: 6379, targetPort: redis }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: hearsay
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: hearsay }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: hearsay
spec:
  serviceName: hearsay-peers
  replicas: 3
  # In order, the first pod would wait for the others, and they for it.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: hearsay }
  template:
    metadata:
      labels: { app.kubernetes.io/name: hearsay }
      annotations: { prometheus.io/scrape: 'true', prometheus.io/port: '9464' }
    spec:
      # The drain may take 20s.
      terminationGracePeriodSeconds: 45
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 2000
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: hearsay }
      containers:
        - name: hearsay
          image: registry.example/hearsay:0.10.0
          args: [--bootstrap, /dns4/hearsay-peers/tcp/4001, --bootstrap-expect, '3']
          env:
            # Only a name that was set lets a pod with a new volume replace its predecessor.
            - { name: HEARSAY_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: HEARSAY_METRICS_LISTEN, value: '0.0.0.0:9464' }
            - { name: HEARSAY_REDIS_LISTEN, value: '0.0.0.0:6379' }
            - { name: HEARSAY_REDIS_ALLOW_REMOTE, value: 'true' }
            - { name: HEARSAY_REDIS_PASSWORD_FILE, value: /etc/hearsay/redis-password }
          ports:
            - { name: peers, containerPort: 4001 }
            - { name: redis, containerPort: 6379 }
            - { name: metrics, containerPort: 9464 }
          # The port opens when the store is read, which takes minutes for a large map.
          startupProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 2
            failureThreshold: 450
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 12
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 5
          # The whole map is in memory. Near the limit the daemon refuses writes.
          resources:
            requests: { cpu: 100m, memory: 1Gi }
            limits: { memory: 1Gi }
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/hearsay }
            - { name: sockets, mountPath: /run/hearsay }
            - { name: secrets, mountPath: /etc/hearsay, readOnly: true }
      volumes:
        - { name: sockets, emptyDir: {} }
        - name: secrets
          # 288 is 0440.
          secret: { secretName: hearsay, defaultMode: 288 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 4Gi }
