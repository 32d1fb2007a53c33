# An application with a daemon in each of its pods: it reads and writes through a unix socket, also during a partition. The daemons
# join the fleet of statefulset.yaml, which keeps the map while no such pod runs. Needs Kubernetes 1.29.
#
# Replace the container "app" with your own. docs/operating/deploy.md explains the settings.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: app
spec:
  replicas: 2
  selector:
    matchLabels: { app.kubernetes.io/name: app }
  template:
    metadata:
      labels: { app.kubernetes.io/name: app }
      annotations: { prometheus.io/scrape: 'true', prometheus.io/port: '9464' }
    spec:
      # For the application, and then for the drain, which may take 20s.
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 2000
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        - name: hearsay
          image: registry.example/hearsay:0.10.0
          # A sidecar: it starts before the application, and stops after it.
          restartPolicy: Always
          args: [--bootstrap, /dns4/hearsay-peers/tcp/4001]
          env:
            # The disk goes with the pod, so the fleet must not wait for its return.
            - { name: HEARSAY_MEMBERS_LEAVE_ON_STOP, value: 'true' }
            - { name: HEARSAY_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            # The sockets get the group fsGroup from their directory.
            - { name: HEARSAY_SOCKET_MODE, value: '0660' }
            - { name: HEARSAY_METRICS_LISTEN, value: '0.0.0.0:9464' }
          ports:
            - { name: peers, containerPort: 4001 }
            - { name: metrics, containerPort: 9464 }
          # The application starts when this has passed: when the daemon has the map.
          startupProbe:
            httpGet: { path: /readyz, port: 9464 }
            periodSeconds: 2
            failureThreshold: 450
          livenessProbe:
            httpGet: { path: /livez, port: 9464 }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 12
          resources:
            requests: { cpu: 100m, memory: 1Gi }
            limits: { memory: 1Gi }
          securityContext:
            runAsUser: 1000
            runAsGroup: 1000
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/hearsay }
            - { name: sockets, mountPath: /run/hearsay }
            - { name: secrets, mountPath: /etc/hearsay, readOnly: true }
      containers:
        - name: app
          image: registry.example/hearsay:0.10.0
          command: [hearsay, watch, config/]
          env:
            - { name: HEARSAY_SOCKET, value: /run/hearsay/hearsay.sock }
            - { name: REDIS_SOCKET, value: /run/hearsay/hearsay-redis.sock }
          securityContext:
            runAsUser: 1001
            runAsGroup: 1001
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: sockets, mountPath: /run/hearsay, readOnly: true }
      volumes:
        - { name: data, emptyDir: {} }
        - { name: sockets, emptyDir: {} }
        - name: secrets
          secret:
            secretName: hearsay
            # 288 is 0440.
            defaultMode: 288
            items: [{ key: fleet.key, path: fleet.key }]
