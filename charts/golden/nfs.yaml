---
# NOTES.txt
# SMB servers find the cluster 'tenure' at

#   tenure-1.tenure-headless.storage.svc.cluster.local:7101
#   tenure-2.tenure-headless.storage.svc.cluster.local:7101
#   tenure-3.tenure-headless.storage.svc.cluster.local:7101

# Look at it:

#   kubectl exec -n storage tenure-1 -- tenure status --tls /etc/tenure/operator
#   kubectl exec -n storage tenure-1 -- tenure share list --tls /etc/tenure/operator
#   kubectl exec -n storage tenure-1 -- tenure session list --tls /etc/tenure/operator

# A job applies the catalog. Its log shows what has changed:

#   kubectl logs -n storage job/tenure-catalog

# The nodes start once there is the secret tenure-nodes; commands need tenure-operator.

---
# catalog.yaml
# Only the job reads it, so a change restarts no node. It has no table headers, so the secret's document can follow it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tenure-catalog
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
data:
  catalog.toml: |
    # The value `catalog` of the release tenure.
    share = [
      {name = "share", nfs = ["10.0.0.0/24"], nfs_root_squash = true, path = "/shares/files"},
    ]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: tenure-catalog
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: catalog
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    # It stays until the next run, because its log has the differences or the refusal.
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  # The script repeats by itself. Only a pod that was killed gets a successor.
  backoffLimit: 3
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes:
          operator: In
          values: [1]
        # The schema of Kubernetes 1.28 requires it.
        onPodConditions: []
  template:
    metadata:
      labels:
        helm.sh/chart: tenure-0.1.0
        app.kubernetes.io/name: tenure
        app.kubernetes.io/instance: tenure
        app.kubernetes.io/version: "0.1.0"
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/component: catalog
    spec:
      serviceAccountName: tenure
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: apply
          image: localhost/tenure:0.1.0
          imagePullPolicy: IfNotPresent
          # One change for both documents: the users alone would leave their groups, and lose their shares until the second change.
          # Refusals are repeated too: the rule level rises, and a new claim is mounted, only when the last node has restarted.
          command:
            - sh
            - -c
            - |
              trap 'exit 143' TERM
              end=$(($(date +%s) + 240))
              until cat "$@" | tenure apply -; do
                [ "$(date +%s)" -lt "$end" ] || exit 1
                sleep 3
              done
            - apply
            - /etc/tenure/catalog/catalog.toml
            - /etc/tenure/secret/catalog.toml
          env:
            - name: TENURE_ENDPOINTS
              value: "tenure-1.tenure-headless.storage.svc.cluster.local:7103,tenure-2.tenure-headless.storage.svc.cluster.local:7103,tenure-3.tenure-headless.storage.svc.cluster.local:7103"
            - name: TENURE_TLS
              value: /etc/tenure/operator
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          resources:
            requests:
              cpu: 50m
              memory: 64Mi
          volumeMounts:
            - name: catalog
              mountPath: /etc/tenure/catalog
              readOnly: true
            - name: secret
              mountPath: /etc/tenure/secret
              readOnly: true
            - name: operator
              mountPath: /etc/tenure/operator
              readOnly: true
      volumes:
        - name: catalog
          configMap:
            name: tenure-catalog
        - name: secret
          secret:
            secretName: "tenure-catalog"
            defaultMode: 0440
            # Without this key the pod does not start, so it never applies half of the catalog.
            items:
              - key: catalog.toml
                path: catalog.toml
        - name: operator
          secret:
            secretName: tenure-operator
            defaultMode: 0440

---
# configmaps.yaml
# Who forms the cluster. Immutable, so that an upgrade that would change it is refused before it reaches a node.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tenure-members
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
immutable: true
data:
  TENURE_CLUSTER: "tenure"
  TENURE_MEMBERS: "n1=tenure-1.tenure-headless.storage.svc.cluster.local:7101,n2=tenure-2.tenure-headless.storage.svc.cluster.local:7101,n3=tenure-3.tenure-headless.storage.svc.cluster.local:7101"
---
# A configuration file for each pod that there can be, by its number. It has the node's id, because a pod that has lost its disk gets a new
# one. Pods read it when they start; changing an id restarts none.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tenure-config
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
data:
  1.toml: |
    node = "n1"
    [smb]
    listen = "0.0.0.0:4445"
    [nfs]
    listen = "0.0.0.0:2049"
  2.toml: |
    node = "n2"
    [smb]
    listen = "0.0.0.0:4445"
    [nfs]
    listen = "0.0.0.0:2049"
  3.toml: |
    node = "n3"
    [smb]
    listen = "0.0.0.0:4445"
    [nfs]
    listen = "0.0.0.0:2049"
  4.toml: |
    node = "n4"
    [smb]
    listen = "0.0.0.0:4445"
    [nfs]
    listen = "0.0.0.0:2049"
  5.toml: |
    node = "n5"
    [smb]
    listen = "0.0.0.0:4445"
    [nfs]
    listen = "0.0.0.0:2049"

---
# networkpolicy.yaml
# A rule without peers would let everybody in, so an empty list has no rule.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tenure
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: tenure
      app.kubernetes.io/instance: tenure
      app.kubernetes.io/component: node
  policyTypes: [Ingress]
  ingress:
    # Other nodes, commands run in their pods, and `helm test`.
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: tenure
              app.kubernetes.io/instance: tenure
      ports:
        - port: 7101
          protocol: TCP
        - port: 7103
          protocol: TCP
    - from:
        - ipBlock:
            cidr: 10.0.0.0/24
      ports:
        - port: 4445
          protocol: TCP
        - port: 2049
          protocol: TCP

---
# poddisruptionbudget.yaml
# At most one node at a time is evicted.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tenure
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: tenure
      app.kubernetes.io/instance: tenure
      app.kubernetes.io/component: node

---
# serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tenure
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
automountServiceAccountToken: false

---
# services.yaml
# Gives each pod its name, also while it is not ready: nodes have to find each other before any of them can be.
apiVersion: v1
kind: Service
metadata:
  name: tenure-headless
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/component: node
  ports:
    - name: grpc
      port: 7101
      targetPort: grpc
      protocol: TCP
    - name: http
      port: 7102
      targetPort: http
      protocol: TCP
    - name: admin
      port: 7103
      targetPort: admin
      protocol: TCP
---
# For SMB servers: the nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: tenure
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: smb-servers
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/component: node
  ports:
    - name: grpc
      port: 7101
      targetPort: grpc
      protocol: TCP
---
# For SMB clients: the nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: tenure-smb
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: smb-clients
spec:
  type: LoadBalancer
  # The nodes admit and limit clients by their addresses, which the default policy would replace with that of a host.
  externalTrafficPolicy: Local
  # An NFS session lives on one node, so all connections of a client have to reach that node.
  sessionAffinity: ClientIP
  selector:
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/component: node
  ports:
    - name: smb
      port: 445
      targetPort: smb
      protocol: TCP
    - name: nfs
      port: 2049
      targetPort: nfs
      protocol: TCP

---
# statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tenure
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
spec:
  serviceName: tenure-headless
  replicas: 3
  # As node ids do.
  ordinals:
    start: 1
  # No node is ready before a majority runs, so pods cannot wait for each other.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 10
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: tenure
      app.kubernetes.io/instance: tenure
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tenure
        app.kubernetes.io/instance: tenure
        app.kubernetes.io/component: node
      annotations:
        # Nodes are restarted when this changes; nothing here may depend on replicas or nodeIds.
        checksum/config: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855
    spec:
      serviceAccountName: tenure
      automountServiceAccountToken: false
      # The variables of a service named tenure would look like the configuration's.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        -
          labelSelector:
            matchLabels:
              app.kubernetes.io/component: node
              app.kubernetes.io/instance: tenure
              app.kubernetes.io/name: tenure
          maxSkew: 1
          minDomains: 5
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
        -
          labelSelector:
            matchLabels:
              app.kubernetes.io/component: node
              app.kubernetes.io/instance: tenure
              app.kubernetes.io/name: tenure
          maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
      containers:
        - name: tenure
          image: localhost/tenure:0.1.0
          imagePullPolicy: IfNotPresent
          command: [tenure, serve]
          envFrom:
            - configMapRef:
                name: tenure-members
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_INDEX
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: TENURE_CONFIG
              value: /etc/tenure/config/$(POD_INDEX).toml
            - name: TENURE_ADVERTISE
              value: $(POD_NAME).tenure-headless.storage.svc.cluster.local:7101
            - name: TENURE_LISTEN
              value: "0.0.0.0:7101"
            - name: TENURE_HTTP_LISTEN
              value: "0.0.0.0:7102"
            # Probes and Prometheus come from elsewhere.
            - name: TENURE_HTTP_PLAINTEXT
              value: "true"
            - name: TENURE_ADMIN_LISTEN
              value: "0.0.0.0:7103"
            # Not the volume's own top, where file systems put a folder of theirs.
            - name: TENURE_DATA
              value: /var/lib/tenure/data
            # For commands in the pod.
            - name: TENURE_ENDPOINTS
              value: "tenure-1.tenure-headless.storage.svc.cluster.local:7103,tenure-2.tenure-headless.storage.svc.cluster.local:7103,tenure-3.tenure-headless.storage.svc.cluster.local:7103,tenure-4.tenure-headless.storage.svc.cluster.local:7103,tenure-5.tenure-headless.storage.svc.cluster.local:7103"
            - name: TENURE_LOG_FORMAT
              value: json
            - name: TENURE_LOG_FILTER
              value: "info"
            - name: TENURE_TLS
              value: /etc/tenure/tls
          ports:
            - name: grpc
              containerPort: 7101
              protocol: TCP
            - name: http
              containerPort: 7102
              protocol: TCP
            - name: admin
              containerPort: 7103
              protocol: TCP
            - name: smb
              containerPort: 4445
              protocol: TCP
            - name: nfs
              containerPort: 2049
              protocol: TCP
          # A node reads its log when it starts, which takes longer the more is in it.
          startupProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # An election takes less than a second; it must not take every node out of the service at once.
          readinessProbe:
            httpGet:
              path: /readyz/shares?need=most
              port: http
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                command: [tenure, node, drain, --endpoint, "127.0.0.1:7103"]
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          resources:
            requests:
              cpu: 250m
              memory: 256Mi
          volumeMounts:
            - name: data
              mountPath: /var/lib/tenure
            - name: config
              mountPath: /etc/tenure/config
              readOnly: true
            - name: tls
              mountPath: /etc/tenure/tls
              readOnly: true
            - name: operator
              mountPath: /etc/tenure/operator
              readOnly: true
            - name: tmp
              mountPath: /tmp
            - name: share-0
              mountPath: /shares/files
      volumes:
        # The node keeps the tickets of its domain account here.
        - name: tmp
          emptyDir:
            medium: Memory
            sizeLimit: 16Mi
        - name: share-0
          persistentVolumeClaim:
            claimName: "files"
        - name: config
          configMap:
            name: tenure-config
        - name: tls
          secret:
            secretName: tenure-nodes
            defaultMode: 0440
        - name: operator
          secret:
            secretName: tenure-operator
            defaultMode: 0440
            optional: true
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          app.kubernetes.io/name: tenure
          app.kubernetes.io/instance: tenure
          app.kubernetes.io/component: node
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi

---
# tests/status.yaml
apiVersion: v1
kind: Pod
metadata:
  name: tenure-test
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: test
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  serviceAccountName: tenure
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    fsGroup: 10001
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 10001
    runAsNonRoot: true
    runAsUser: 10001
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: status
      image: localhost/tenure:0.1.0
      imagePullPolicy: IfNotPresent
      # Through the service that SMB servers use.
      command: [tenure, status, --expect-voters, "3", --endpoint, "tenure:7101", --timeout, 30s]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
      env:
        - name: TENURE_TLS
          value: /etc/tenure/operator
      volumeMounts:
        - name: operator
          mountPath: /etc/tenure/operator
          readOnly: true
  volumes:
    - name: operator
      secret:
        secretName: tenure-operator
        defaultMode: 0440

---
# uninstall.yaml
# Helm leaves the Jobs of hooks behind. At an uninstall, Jobs of the same names replace them and are deleted. They start no pod.
---
apiVersion: batch/v1
kind: Job
metadata:
  name: tenure-catalog
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/hook: post-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  completions: 0
  template:
    spec:
      restartPolicy: Never
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: none
          image: localhost/tenure:0.1.0
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
---
apiVersion: batch/v1
kind: Job
metadata:
  name: tenure-config
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/hook: post-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  completions: 0
  template:
    spec:
      restartPolicy: Never
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: none
          image: localhost/tenure:0.1.0
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true

