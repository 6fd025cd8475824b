# docs/kubernetes.md says how to use these values; values.schema.json refuses any other.

# Pods, each with one node: 1, 3 or 5. To change it later, follow "Scale" in docs/kubernetes.md.
replicas: 3
# How many of them form the cluster, from n1 on. Never change it after installation.
initialReplicas: 3
# Name of the cluster, which certificates name too; the release's full name if empty. Never change it after installation.
clusterName: ""
# New ids, from n10 on, for pods that have lost their disk or were scaled away, by the number of the pod: {"2": n12}
nodeIds: {}
# More configuration in TOML, as docs/configuration.md has it: timeouts above all. A change restarts the nodes.
config: ""

# The document of docs/catalog.md as YAML, with the keys share, group, user, address, server and complete. A job applies it after each install,
# upgrade and rollback, and no node restarts. It removes the other records of each kind that it has. It takes no passwords.
catalog: {}
# A secret with more of that document in TOML, under the key `catalog.toml`: users with their passwords above all. It needs TLS, and cannot
# have a key that `catalog` has.
catalogSecret: ""
catalogJob:
  # How long it tries while nodes start or refuse. Helm's --timeout, 5m by default, has to be longer.
  retrySeconds: 240
  # Lets an upgrade or a rollback expose files or delete data, as `tenure apply --yes` does. An install always may.
  acceptRisks: false
  resources:
    requests:
      cpu: 50m
      memory: 64Mi

image:
  # No image is published. This name is that of a local build, and no public registry can answer for it.
  repository: localhost/tenure
  # The chart's appVersion if empty.
  tag: ""
  # sha256:…; used instead of the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

nameOverride: ""
fullnameOverride: ""
# The domain of this Kubernetes cluster's DNS.
clusterDomain: cluster.local
# Where nodes listen; "[::]" where pods have only IPv6.
listenAddress: 0.0.0.0

tls:
  # secret: certificates in secrets that you make; certManager: the chart asks cert-manager for them; none: plain text, for trying out.
  mode: secret
  # The nodes' certificate, which has to name every node; <full name>-nodes if empty.
  secretName: ""
  # An operator's certificate, for `kubectl exec`, `helm test` and the catalog's job; <full name>-operator if empty.
  operatorSecretName: ""
  # With certManager: who signs. Whoever can have it sign this cluster's names can do everything here.
  issuerRef:
    name: ""
    kind: Issuer
    group: cert-manager.io
  # With certManager: how long certificates are valid, and how long before their end they are renewed.
  duration: 2160h
  renewBefore: 720h

log:
  # text or json
  format: json
  # A level, or levels by target: warn,raft=debug
  filter: info

persistence:
  size: 10Gi
  # The default class if empty.
  storageClass: ""
# Whether volumes go with the release, and with the pods that are scaled away: Retain or Delete.
persistentVolumeClaimRetentionPolicy:
  whenDeleted: Retain
  whenScaled: Retain

# The service for SMB servers: all nodes that are ready.
service:
  # ClusterIP, NodePort or LoadBalancer
  type: ClusterIP
  annotations: {}

# The nodes' own SMB servers, behind a service on port 445 (docs/kubernetes.md). The shares are in `catalog`, or in `config`.
smb:
  enabled: false
  # A secret with the file of users under the key `users`. It is for users that are not in the catalog.
  usersSecret: ""
  # Claims of ReadWriteMany volumes. Each is mounted at /shares/<claim>, which the default share_roots cover.
  claims: []
  # More keys of the table [smb], in TOML.
  config: ""
  service:
    # ClusterIP, NodePort or LoadBalancer
    type: LoadBalancer
    annotations: {}

# NFS 4.1 and 4.2 on port 2049 of the same service, for the shares of the catalog that have the key `nfs`. It needs smb.enabled.
nfs:
  enabled: false
  # Also publishes port 111 and UDP port 2049, which shares with the key `nfs3` need.
  version3: false
  # More keys of the table [nfs], in TOML.
  config: ""

fence:
  # A secret with ceph.conf and ceph.client.tenure-fence.keyring, with which the nodes evict a lost node's mounts of CephFS (docs/cephfs.md).
  cephSecret: ""

resources:
  requests:
    cpu: 250m
    # A million leases take about 1 GiB.
    memory: 256Mi

podAnnotations: {}
podLabels: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# They count the nodes of this release.
topologySpreadConstraints:
  - topologyKey: kubernetes.io/hostname
    maxSkew: 1
    # With fewer hosts than this, Kubernetes still places only one node on each.
    minDomains: 5
    whenUnsatisfiable: DoNotSchedule
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""

# How long a pod has to be ready before the next one is updated.
minReadySeconds: 10
# A node drains and stops within 20 s.
terminationGracePeriodSeconds: 60

# The account has no rights, and its token is not mounted.
serviceAccount:
  create: true
  # The full name if empty.
  name: ""

# Who may connect, as a list of NetworkPolicy peers each. Nodes reach each other always; an empty list lets nobody in.
networkPolicy:
  enabled: false
  smbServers: []
  # With nfs.enabled, these reach the port of NFS too.
  smbClients: []
  operators: []
  metrics: []

metrics:
  # These two need the Prometheus operator.
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}
  # A ConfigMap that Grafana's sidecar finds by its labels.
  dashboard:
    enabled: false
    labels:
      grafana_dashboard: "1"
