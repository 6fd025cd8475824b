---
# NOTES.txt
# SMB servers find the cluster 'nas-east' at

#   tenure-1.tenure-headless.storage.svc.cluster.local:7101
#   tenure-2.tenure-headless.storage.svc.cluster.local:7101
#   tenure-3.tenure-headless.storage.svc.cluster.local:7101

# Look at it:

#   kubectl exec -n storage tenure-1 -- tenure status --tls /etc/tenure/operator

---
# certificates.yaml
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: tenure-nodes
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
spec:
  secretName: tenure-nodes
  issuerRef:
    group: cert-manager.io
    kind: Issuer
    name: nas-east
  duration: 2160h
  renewBefore: 720h
  privateKey:
    algorithm: ECDSA
    size: 256
    encoding: PKCS8
    rotationPolicy: Always
  usages: [digital signature, server auth, client auth]
  uris:
    - spiffe://nas-east/node/n1
    - spiffe://nas-east/node/n2
    - spiffe://nas-east/node/n3
    - spiffe://nas-east/node/n4
    - spiffe://nas-east/node/n5
  dnsNames:
    - tenure-node
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: tenure-operator
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
spec:
  secretName: tenure-operator
  issuerRef:
    group: cert-manager.io
    kind: Issuer
    name: nas-east
  duration: 2160h
  renewBefore: 720h
  privateKey:
    algorithm: ECDSA
    size: 256
    encoding: PKCS8
    rotationPolicy: Always
  usages: [digital signature, server auth, client auth]
  uris:
    - spiffe://nas-east/admin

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
  TENURE_CLUSTER: "nas-east"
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
  2.toml: |
    node = "n2"
  3.toml: |
    node = "n3"
  4.toml: |
    node = "n4"
  5.toml: |
    node = "n5"

---
# monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: tenure
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    release: prometheus
spec:
  # The headless service alone: it has every node once, ready or not.
  selector:
    matchLabels:
      app.kubernetes.io/name: tenure
      app.kubernetes.io/instance: tenure
      app.kubernetes.io/component: nodes
  jobLabel: app.kubernetes.io/instance
  endpoints:
    - port: http
      path: /metrics
      interval: 30s
      relabelings:
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: tenure
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    release: prometheus
spec:
  # Alerts of a Tenure cluster, as rules for Prometheus. They work without Kubernetes too: name this file in rule_files, and scrape all nodes of
  # one cluster as one job.
  groups:
    - name: tenure
      rules:
        - alert: TenureDown
          expr: |
            count by (namespace, job) (last_over_time(tenure_build_info[1d]))
              unless on (namespace, job) count by (namespace, job) (tenure_build_info)
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: No node of {{ $labels.job }} can be scraped.
            description: Either no node runs, and no file can be opened, or Prometheus cannot reach them.
        - alert: TenureNoLeader
          expr: max by (namespace, job) (tenure_has_leader) == 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "{{ $labels.job }} has no leader."
            description: No file can be opened until a majority of the voters run and reach each other.
        - alert: TenureNoRedundancy
          expr: |
            max by (namespace, job) (
              tenure_voters - tenure_voters_reachable >= floor((tenure_voters - 1) / 2) and tenure_voters > 1 and tenure_is_leader == 1
            )
          for: 10m
          labels: {severity: critical}
          annotations:
            summary: "{{ $labels.job }} stops if it loses one more node."
            description: Start the nodes that do not answer, or replace them.
        - alert: TenureVoterUnreachable
          expr: max by (namespace, job) (tenure_voters - tenure_voters_reachable and tenure_is_leader == 1) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $value }} voters of {{ $labels.job }} do not answer the leader."
            description: "`tenure status` says which."
        - alert: TenureNodeNotReady
          expr: tenure_ready == 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} runs and is not ready."
            description: Its /readyz says why. It may be draining, be behind, know no leader, or wait to be added to the cluster.
        - alert: TenureLeaderChanges
          expr: max by (namespace, job) (increase(tenure_leader_changes_total[15m])) > 5
          labels: {severity: warning}
          annotations:
            summary: The leader of {{ $labels.job }} changes more often than an upgrade explains.
            description: Requests wait during each election. Look for slow disks, a slow network, and nodes that restart.
        - alert: TenureSlowDisk
          expr: histogram_quantile(0.99, rate(tenure_log_sync_seconds_bucket[5m])) > 0.1
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} takes {{ $value | humanizeDuration }} to sync its log (p99)."
            description: Give the log a faster disk, or one that it does not share.
        - alert: TenureSlowCommits
          expr: histogram_quantile(0.99, rate(tenure_commit_seconds_bucket[5m])) > 0.25
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: Entries of {{ $labels.job }} take {{ $value | humanizeDuration }} to commit (p99).
            description: A majority has to sync each entry. Compare the disks of the nodes, and the network between them.
        - alert: TenureSlowGrants
          expr: histogram_quantile(0.99, rate(tenure_grant_seconds_bucket[5m])) > 0.05
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} takes {{ $value | humanizeDuration }} to answer SMB servers (p99)."
            description: Clients feel this at every open. Waiting for other clients to give up their leases is not counted.
        - alert: TenureTableBehind
          expr: tenure_committed_index - tenure_applied_index > 10000
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} has {{ $value }} committed entries to apply."
            description: Its processor is too slow for the load, or it stands still.
        - alert: TenureBreaksTimeOut
          expr: max by (namespace, job) (increase(tenure_breaks_total{ended="timed_out"}[15m])) > 3
          labels: {severity: warning}
          annotations:
            summary: Clients of {{ $labels.job }} do not answer when their leases are broken.
            description: Others wait for each of them until the timeout. `tenure client list` says who is barred for it.
        - alert: TenureSmbServerExpired
          expr: max by (namespace, job) (increase(tenure_smb_servers_expired_total[15m])) > 0
          labels: {severity: warning}
          annotations:
            summary: An SMB server of {{ $labels.job }} went away without a word, and was fenced.
            description: It crashed, hung, or lost its network. Its clients have to connect again.
        - alert: TenureRefusedCalls
          expr: sum by (namespace, job, instance) (rate(tenure_refused_calls_total[5m])) > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} keeps refusing calls for lack of a certificate or a role."
            description: Somebody has the wrong certificate, or should not be there.
        - alert: TenureCertificateExpires
          expr: tenure_certificate_expires_timestamp_seconds - time() < 7 * 86400
          labels: {severity: warning}
          annotations:
            summary: The certificate of {{ $labels.instance }}, or its authority, ends in {{ $value | humanizeDuration }}.
            description: Renew it. The node reads the new one without a restart.
        - alert: TenureCertificateExpires
          expr: tenure_certificate_expires_timestamp_seconds - time() < 86400
          labels: {severity: critical}
          annotations:
            summary: The certificate of {{ $labels.instance }}, or its authority, ends in {{ $value | humanizeDuration }}.
            description: After that nobody can connect to the node. Renew it; the node reads the new one without a restart.
        - alert: TenureDiskFills
          expr: tenure_data_free_bytes / tenure_data_size_bytes < 0.15
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} left.
            description: A node whose disk is full stops. Make the volume larger.
        - alert: TenureDiskFills
          expr: tenure_data_free_bytes / tenure_data_size_bytes < 0.05
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} left.
            description: A node whose disk is full stops. Make the volume larger.
        - alert: TenureVersionsDiffer
          expr: count by (namespace, job) (count by (namespace, job, version) (tenure_build_info)) > 1
          for: 1h
          labels: {severity: warning}
          annotations:
            summary: The nodes of {{ $labels.job }} have run different versions for an hour.
            description: An upgrade has stopped half way. Kubernetes waits for the node that is not ready.
    - name: tenure-shares
      rules:
        - alert: TenureShareDown
          expr: max by (namespace, job, share) (tenure_share_working) == 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: No node of {{ $labels.job }} serves the share {{ $labels.share }}.
            description: Its file system is missing or does not answer. `tenure doctor` names the cause.
        - alert: TenureShareNotWorking
          expr: tenure_share_working == 0 and on (namespace, job, share) tenure_share_working == 1
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} does not serve the share {{ $labels.share }}, which other nodes do."
            description: Check the mount on that node. `tenure doctor` names the cause.
        - alert: TenureShareFills
          expr: min by (namespace, job, share) (tenure_share_free_bytes / (tenure_share_size_bytes > 0)) < 0.15
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: The share {{ $labels.share }} of {{ $labels.job }} has {{ $value | humanizePercentage }} left.
            description: Clients cannot write to a full share. Delete files, or make its file system larger.
        - alert: TenureShareFills
          expr: min by (namespace, job, share) (tenure_share_free_bytes / (tenure_share_size_bytes > 0)) < 0.05
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: The share {{ $labels.share }} of {{ $labels.job }} has {{ $value | humanizePercentage }} left.
            description: Clients cannot write to a full share. Delete files, or make its file system larger.
        - alert: TenureShareStorageErrors
          expr: increase(tenure_share_errors_total{cause="storage"}[15m]) > 0
          labels: {severity: warning}
          annotations:
            summary: Requests for the share {{ $labels.share }} fail on {{ $labels.instance }}.
            description: The file system is full or has failed, or the cluster has not answered.
        - alert: TenureSnapshotsFail
          expr: max by (namespace, job, share) (tenure_share_schedule_failing) == 1
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: The schedule of the share {{ $labels.share }} of {{ $labels.job }} cannot take or remove snapshots.
            description: Users get no new versions, or old ones fill the storage. `tenure doctor` names the cause.
        - alert: TenureSlowShare
          expr: histogram_quantile(0.99, rate(tenure_share_request_seconds_bucket[5m])) > 1
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} takes over a second to answer requests for the share {{ $labels.share }} (p99)."
            description: Check its file system. If that is fast, `tenure break top` shows the files that clients compete for.
        - alert: TenureAddressNotHeld
          expr: max by (namespace, job, address) (tenure_address_held) == 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: No node of {{ $labels.job }} holds the address {{ $labels.address }}.
            description: Clients that use it reach nobody. `tenure doctor` says why no node takes it.
        - alert: TenureAddressNoStandby
          expr: |
            sum by (namespace, job, address) (tenure_address_usable) == 1
              and on (namespace, job) max by (namespace, job) (tenure_voters) > 1
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: Only one node of {{ $labels.job }} can take the address {{ $labels.address }}.
            description: If that node fails, clients that use the address reach nobody. `tenure doctor` says why the others cannot take it.
        - alert: TenureFenceFails
          expr: max by (namespace, job) (tenure_fences_failing) > 0
          labels: {severity: critical}
          annotations:
            summary: The leader of {{ $labels.job }} cannot fence a lost machine.
            description: Clients wait for the files that it had open. `tenure status` names the cause, the files and the way out.
        - alert: TenureFilesInQuarantine
          expr: max by (namespace, job) (tenure_quarantine_age_seconds) > 20
          labels: {severity: warning}
          annotations:
            summary: Files of {{ $labels.job }} have been waiting for {{ $value | humanizeDuration }} for a node's fence or its calls.
            description: "`tenure status` names the node and the files."
        - alert: TenureLateWrite
          expr: increase(tenure_late_changes_total[1h]) > 0
          labels: {severity: critical}
          annotations:
            summary: A write of {{ $labels.instance }} has landed late, and may have overwritten newer data.
            description: "`tenure doctor` names the file and the range. Check the file, and set up a fence."
        - alert: TenureAuditLinesDropped
          expr: increase(tenure_audit_lines_dropped_total[15m]) > 0
          labels: {severity: warning}
          annotations:
            summary: The audit log of {{ $labels.instance }} has a gap.
            description: The reader of the node's standard error is too slow. Check journald or the container runtime.
        - alert: TenureDomainRefusesAccount
          expr: max by (namespace, job) (tenure_domain_account_refused) > 0
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: The domain no longer accepts the computer account of {{ $labels.job }}.
            description: Users of the domain cannot log on. `tenure domain status` names the cause, and `tenure domain join` mends it.
        - alert: TenureDomainUnreachable
          expr: max by (namespace, job) (tenure_domain_unreachable) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: No domain controller answers the leader of {{ $labels.job }}.
            description: Users of the domain can log on only with a ticket. `tenure domain status` names the cause.
        - alert: TenureDomainPasswordNotChanged
          expr: max by (namespace, job) (tenure_domain_password_change_failing) > 0
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: The leader of {{ $labels.job }} cannot change the password of the computer account.
            description: Logons go on meanwhile. `tenure domain status` names the cause.
  
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: tenure-dashboard
  labels:
    helm.sh/chart: tenure-0.1.0
    app.kubernetes.io/name: tenure
    app.kubernetes.io/instance: tenure
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    grafana_dashboard: "1"
data:
  tenure.json: |
    {
      "uid": "tenure",
      "title": "Tenure",
      "tags": ["tenure", "smb"],
      "schemaVersion": 39,
      "refresh": "30s",
      "time": {"from": "now-3h", "to": "now"},
      "templating": {
        "list": [
          {"name": "datasource", "type": "datasource", "query": "prometheus"},
          {
            "name": "namespace",
            "type": "query",
            "datasource": {"type": "prometheus", "uid": "${datasource}"},
            "query": "label_values(tenure_ready, namespace)",
            "refresh": 2,
            "sort": 1,
            "includeAll": true,
            "allValue": ".*"
          },
          {
            "name": "job",
            "type": "query",
            "datasource": {"type": "prometheus", "uid": "${datasource}"},
            "query": "label_values(tenure_ready{namespace=~\"$namespace\"}, job)",
            "refresh": 2,
            "sort": 1
          },
          {
            "name": "share",
            "type": "query",
            "datasource": {"type": "prometheus", "uid": "${datasource}"},
            "query": "label_values(tenure_share_working{namespace=~\"$namespace\", job=\"$job\"}, share)",
            "refresh": 2,
            "sort": 1,
            "multi": true,
            "includeAll": true,
            "allValue": ".*",
            "current": {"text": "All", "value": "$__all"}
          }
        ]
      },
      "panels": [
        {
          "id": 19,
          "type": "row",
          "title": "File server",
          "gridPos": {"x": 0, "y": 0, "w": 24, "h": 1},
          "collapsed": false,
          "panels": []
        },
        {
          "id": 20,
          "type": "stat",
          "title": "Shares",
          "gridPos": {"x": 0, "y": 1, "w": 4, "h": 4},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {}, "overrides": []},
          "options": {"reduceOptions": {"calcs": ["lastNotNull"]}, "colorMode": "none"},
          "targets": [
            {
              "refId": "A",
              "expr": "count(max by (share) (tenure_share_working{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"}))",
              "legendFormat": ""
            }
          ]
        },
        {
          "id": 21,
          "type": "stat",
          "title": "Shares that lack a node",
          "gridPos": {"x": 4, "y": 1, "w": 4, "h": 4},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {
            "defaults": {"thresholds": {"mode": "absolute", "steps": [{"color": "green", "value": null}, {"color": "red", "value": 1}]}},
            "overrides": []
          },
          "options": {"reduceOptions": {"calcs": ["lastNotNull"]}, "colorMode": "value"},
          "targets": [
            {
              "refId": "A",
              "expr": "sum(1 - min by (share) (tenure_share_working{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"}))",
              "legendFormat": ""
            }
          ]
        },
        {
          "id": 22,
          "type": "stat",
          "title": "Sessions",
          "gridPos": {"x": 8, "y": 1, "w": 4, "h": 4},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "short"}, "overrides": []},
          "options": {"reduceOptions": {"calcs": ["lastNotNull"]}, "colorMode": "none"},
          "targets": [{"refId": "A", "expr": "sum(tenure_smb_sessions{namespace=~\"$namespace\", job=\"$job\"})", "legendFormat": ""}]
        },
        {
          "id": 23,
          "type": "stat",
          "title": "Read",
          "gridPos": {"x": 12, "y": 1, "w": 4, "h": 4},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "Bps"}, "overrides": []},
          "options": {"reduceOptions": {"calcs": ["lastNotNull"]}, "colorMode": "none"},
          "targets": [
            {
              "refId": "A",
              "expr": "sum(rate(tenure_share_read_bytes_total{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"}[$__rate_interval]))",
              "legendFormat": ""
            }
          ]
        },
        {
          "id": 24,
          "type": "stat",
          "title": "Written",
          "gridPos": {"x": 16, "y": 1, "w": 4, "h": 4},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "Bps"}, "overrides": []},
          "options": {"reduceOptions": {"calcs": ["lastNotNull"]}, "colorMode": "none"},
          "targets": [
            {
              "refId": "A",
              "expr": "sum(rate(tenure_share_written_bytes_total{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"}[$__rate_interval]))",
              "legendFormat": ""
            }
          ]
        },
        {
          "id": 25,
          "type": "stat",
          "title": "Addresses that nobody holds",
          "gridPos": {"x": 20, "y": 1, "w": 4, "h": 4},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {
            "defaults": {
              "thresholds": {"mode": "absolute", "steps": [{"color": "green", "value": null}, {"color": "red", "value": 1}]},
              "noValue": "no pool"
            },
            "overrides": []
          },
          "options": {"reduceOptions": {"calcs": ["lastNotNull"]}, "colorMode": "value"},
          "targets": [
            {"refId": "A", "expr": "sum(1 - max by (address) (tenure_address_held{namespace=~\"$namespace\", job=\"$job\"}))", "legendFormat": ""}
          ]
        },
        {
          "id": 26,
          "type": "timeseries",
          "title": "Space that is used",
          "description": "Of the share's whole file system.",
          "gridPos": {"x": 0, "y": 5, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "percentunit", "min": 0, "max": 1}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "1 - min by (share) (tenure_share_free_bytes{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"} / (tenure_share_size_bytes{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"} > 0))",
              "legendFormat": "{{share}}"
            }
          ]
        },
        {
          "id": 27,
          "type": "timeseries",
          "title": "Space that is free",
          "gridPos": {"x": 8, "y": 5, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "bytes"}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "min by (share) (tenure_share_free_bytes{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"} and tenure_share_size_bytes{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"} > 0)",
              "legendFormat": "{{share}}"
            }
          ]
        },
        {
          "id": 28,
          "type": "timeseries",
          "title": "Data",
          "gridPos": {"x": 16, "y": 5, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "Bps"}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "sum by (share) (rate(tenure_share_read_bytes_total{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"}[$__rate_interval]))",
              "legendFormat": "{{share}} read"
            },
            {
              "refId": "B",
              "expr": "sum by (share) (rate(tenure_share_written_bytes_total{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"}[$__rate_interval]))",
              "legendFormat": "{{share}} written"
            }
          ]
        },
        {
          "id": 29,
          "type": "timeseries",
          "title": "Requests",
          "gridPos": {"x": 0, "y": 13, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "reqps"}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "sum by (share) (rate(tenure_share_requests_total{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"}[$__rate_interval]))",
              "legendFormat": "{{share}}"
            }
          ]
        },
        {
          "id": 30,
          "type": "timeseries",
          "title": "Time to answer a request",
          "description": "Without locks and watches of folders. The p99 is coarse, and ends at 10 s.",
          "gridPos": {"x": 8, "y": 13, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "s"}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "sum by (share) (rate(tenure_share_request_seconds_sum{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"}[$__rate_interval])) / sum by (share) (rate(tenure_share_request_seconds_count{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"}[$__rate_interval]))",
              "legendFormat": "{{share}} mean"
            },
            {
              "refId": "B",
              "expr": "clamp_max(histogram_quantile(0.99, sum by (le, share) (rate(tenure_share_request_seconds_bucket{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"}[$__rate_interval]))), 10)",
              "legendFormat": "{{share}} p99"
            }
          ]
        },
        {
          "id": 31,
          "type": "timeseries",
          "title": "Requests that fail",
          "description": "storage: the file system or the cluster has failed. denied: the user lacks a right. other: mostly files that do not exist.",
          "gridPos": {"x": 16, "y": 13, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "reqps"}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "sum by (share, cause) (rate(tenure_share_errors_total{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"}[$__rate_interval]))",
              "legendFormat": "{{share}} {{cause}}"
            }
          ]
        },
        {
          "id": 32,
          "type": "timeseries",
          "title": "Sessions, by node",
          "gridPos": {"x": 0, "y": 21, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {}, "overrides": []},
          "targets": [
            {"refId": "A", "expr": "tenure_smb_sessions{namespace=~\"$namespace\", job=\"$job\"}", "legendFormat": "SMB, {{instance}}"},
            {"refId": "B", "expr": "tenure_nfs_clients{namespace=~\"$namespace\", job=\"$job\"}", "legendFormat": "NFS, {{instance}}"}
          ]
        },
        {
          "id": 33,
          "type": "timeseries",
          "title": "Connections, by share",
          "gridPos": {"x": 8, "y": 21, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "sum by (share) (tenure_share_connections{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"})",
              "legendFormat": "{{share}}"
            }
          ]
        },
        {
          "id": 34,
          "type": "timeseries",
          "title": "Nodes that serve each share",
          "gridPos": {"x": 16, "y": 21, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"min": 0, "decimals": 0}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "sum by (share) (tenure_share_working{namespace=~\"$namespace\", job=\"$job\", share=~\"$share\"})",
              "legendFormat": "{{share}}"
            }
          ]
        },
        {
          "id": 35,
          "type": "timeseries",
          "title": "Addresses, by node",
          "gridPos": {"x": 0, "y": 29, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"min": 0, "decimals": 0}, "overrides": []},
          "targets": [
            {"refId": "A", "expr": "tenure_address_held{namespace=~\"$namespace\", job=\"$job\"} == 1", "legendFormat": "{{address}} on {{instance}}"}
          ]
        },
        {
          "id": 36,
          "type": "timeseries",
          "title": "Nodes that can take each address",
          "gridPos": {"x": 8, "y": 29, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"min": 0, "decimals": 0}, "overrides": []},
          "targets": [
            {"refId": "A", "expr": "sum by (address) (tenure_address_usable{namespace=~\"$namespace\", job=\"$job\"})", "legendFormat": "{{address}}"}
          ]
        },
        {
          "id": 37,
          "type": "timeseries",
          "title": "Audit lines dropped",
          "gridPos": {"x": 16, "y": 29, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "increase(tenure_audit_lines_dropped_total{namespace=~\"$namespace\", job=\"$job\"}[$__rate_interval])",
              "legendFormat": "{{instance}}"
            }
          ]
        },
        {
          "id": 38,
          "type": "row",
          "title": "Raft and leases",
          "gridPos": {"x": 0, "y": 37, "w": 24, "h": 1},
          "collapsed": false,
          "panels": []
        },
        {
          "id": 1,
          "type": "stat",
          "title": "Leader",
          "gridPos": {"x": 0, "y": 38, "w": 4, "h": 4},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {}, "overrides": []},
          "options": {"reduceOptions": {"calcs": ["lastNotNull"]}, "colorMode": "none", "textMode": "name"},
          "targets": [{"refId": "A", "expr": "tenure_is_leader{namespace=~\"$namespace\", job=\"$job\"} == 1", "legendFormat": "{{instance}}"}]
        },
        {
          "id": 2,
          "type": "stat",
          "title": "Voters that answer, and all",
          "gridPos": {"x": 4, "y": 38, "w": 4, "h": 4},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {}, "overrides": []},
          "options": {"reduceOptions": {"calcs": ["lastNotNull"]}, "colorMode": "none"},
          "targets": [
            {"refId": "A", "expr": "max(tenure_voters_reachable{namespace=~\"$namespace\", job=\"$job\"})", "legendFormat": "answer"},
            {"refId": "B", "expr": "max(tenure_voters{namespace=~\"$namespace\", job=\"$job\"})", "legendFormat": "all"}
          ]
        },
        {
          "id": 3,
          "type": "stat",
          "title": "Nodes ready",
          "gridPos": {"x": 8, "y": 38, "w": 4, "h": 4},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {}, "overrides": []},
          "options": {"reduceOptions": {"calcs": ["lastNotNull"]}, "colorMode": "none"},
          "targets": [{"refId": "A", "expr": "sum(tenure_ready{namespace=~\"$namespace\", job=\"$job\"})", "legendFormat": ""}]
        },
        {
          "id": 4,
          "type": "stat",
          "title": "SMB servers",
          "gridPos": {"x": 12, "y": 38, "w": 4, "h": 4},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {}, "overrides": []},
          "options": {"reduceOptions": {"calcs": ["lastNotNull"]}, "colorMode": "none"},
          "targets": [{"refId": "A", "expr": "max(tenure_smb_servers{namespace=~\"$namespace\", job=\"$job\"})", "legendFormat": ""}]
        },
        {
          "id": 5,
          "type": "stat",
          "title": "Leases",
          "gridPos": {"x": 16, "y": 38, "w": 4, "h": 4},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "short"}, "overrides": []},
          "options": {"reduceOptions": {"calcs": ["lastNotNull"]}, "colorMode": "none"},
          "targets": [{"refId": "A", "expr": "max(tenure_leases{namespace=~\"$namespace\", job=\"$job\"})", "legendFormat": ""}]
        },
        {
          "id": 6,
          "type": "stat",
          "title": "Certificates end in",
          "gridPos": {"x": 20, "y": 38, "w": 4, "h": 4},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "s"}, "overrides": []},
          "options": {"reduceOptions": {"calcs": ["lastNotNull"]}, "colorMode": "none"},
          "targets": [
            {
              "refId": "A",
              "expr": "min(tenure_certificate_expires_timestamp_seconds{namespace=~\"$namespace\", job=\"$job\"}) - time()",
              "legendFormat": ""
            }
          ]
        },
        {
          "id": 7,
          "type": "timeseries",
          "title": "Requests of SMB servers",
          "gridPos": {"x": 0, "y": 42, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "reqps"}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "rate(tenure_grant_seconds_count{namespace=~\"$namespace\", job=\"$job\"}[$__rate_interval])",
              "legendFormat": "{{instance}}"
            }
          ]
        },
        {
          "id": 8,
          "type": "timeseries",
          "title": "Time to answer them",
          "description": "Waiting for other clients to give up their leases is not counted.",
          "gridPos": {"x": 8, "y": 42, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "s"}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "histogram_quantile(0.5, sum by (le) (rate(tenure_grant_seconds_bucket{namespace=~\"$namespace\", job=\"$job\"}[$__rate_interval])))",
              "legendFormat": "p50"
            },
            {
              "refId": "B",
              "expr": "histogram_quantile(0.99, sum by (le) (rate(tenure_grant_seconds_bucket{namespace=~\"$namespace\", job=\"$job\"}[$__rate_interval])))",
              "legendFormat": "p99"
            }
          ]
        },
        {
          "id": 9,
          "type": "timeseries",
          "title": "Requests that wait, and breaks under way",
          "gridPos": {"x": 16, "y": 42, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {}, "overrides": []},
          "targets": [
            {"refId": "A", "expr": "max(tenure_parked_requests{namespace=~\"$namespace\", job=\"$job\"})", "legendFormat": "requests"},
            {"refId": "B", "expr": "max(tenure_breaks_in_flight{namespace=~\"$namespace\", job=\"$job\"})", "legendFormat": "breaks"}
          ]
        },
        {
          "id": 10,
          "type": "timeseries",
          "title": "Breaks, by how they end",
          "gridPos": {"x": 0, "y": 50, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "ops"}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "max by (ended) (rate(tenure_breaks_total{namespace=~\"$namespace\", job=\"$job\"}[$__rate_interval]))",
              "legendFormat": "{{ended}}"
            }
          ]
        },
        {
          "id": 11,
          "type": "timeseries",
          "title": "Time until a break is acknowledged",
          "gridPos": {"x": 8, "y": 50, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "s"}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "histogram_quantile(0.5, sum by (le) (rate(tenure_break_seconds_bucket{namespace=~\"$namespace\", job=\"$job\"}[$__rate_interval])))",
              "legendFormat": "p50"
            },
            {
              "refId": "B",
              "expr": "histogram_quantile(0.99, sum by (le) (rate(tenure_break_seconds_bucket{namespace=~\"$namespace\", job=\"$job\"}[$__rate_interval])))",
              "legendFormat": "p99"
            }
          ]
        },
        {
          "id": 12,
          "type": "timeseries",
          "title": "SMB servers, by node",
          "gridPos": {"x": 16, "y": 50, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {}, "overrides": []},
          "targets": [{"refId": "A", "expr": "tenure_smb_servers_attached{namespace=~\"$namespace\", job=\"$job\"}", "legendFormat": "{{instance}}"}]
        },
        {
          "id": 13,
          "type": "timeseries",
          "title": "Time to commit an entry",
          "gridPos": {"x": 0, "y": 58, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "s"}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "histogram_quantile(0.5, sum by (le) (rate(tenure_commit_seconds_bucket{namespace=~\"$namespace\", job=\"$job\"}[$__rate_interval])))",
              "legendFormat": "p50"
            },
            {
              "refId": "B",
              "expr": "histogram_quantile(0.99, sum by (le) (rate(tenure_commit_seconds_bucket{namespace=~\"$namespace\", job=\"$job\"}[$__rate_interval])))",
              "legendFormat": "p99"
            }
          ]
        },
        {
          "id": 14,
          "type": "timeseries",
          "title": "Time to sync the log (p99)",
          "gridPos": {"x": 8, "y": 58, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "s"}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "histogram_quantile(0.99, sum by (le, instance) (rate(tenure_log_sync_seconds_bucket{namespace=~\"$namespace\", job=\"$job\"}[$__rate_interval])))",
              "legendFormat": "{{instance}}"
            }
          ]
        },
        {
          "id": 15,
          "type": "timeseries",
          "title": "Committed entries that are not applied yet",
          "gridPos": {"x": 16, "y": 58, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "tenure_committed_index{namespace=~\"$namespace\", job=\"$job\"} - tenure_applied_index{namespace=~\"$namespace\", job=\"$job\"}",
              "legendFormat": "{{instance}}"
            }
          ]
        },
        {
          "id": 16,
          "type": "timeseries",
          "title": "What the table holds",
          "gridPos": {"x": 0, "y": 66, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "short"}, "overrides": []},
          "targets": [
            {"refId": "A", "expr": "max(tenure_leases{namespace=~\"$namespace\", job=\"$job\"})", "legendFormat": "leases"},
            {"refId": "B", "expr": "max(tenure_opens{namespace=~\"$namespace\", job=\"$job\"})", "legendFormat": "opens"},
            {"refId": "C", "expr": "max(tenure_files{namespace=~\"$namespace\", job=\"$job\"})", "legendFormat": "files"},
            {"refId": "D", "expr": "max(tenure_sessions{namespace=~\"$namespace\", job=\"$job\"})", "legendFormat": "sessions"},
            {"refId": "E", "expr": "max(tenure_clients{namespace=~\"$namespace\", job=\"$job\"})", "legendFormat": "clients"},
            {"refId": "F", "expr": "max(tenure_locks{namespace=~\"$namespace\", job=\"$job\"})", "legendFormat": "locks"}
          ]
        },
        {
          "id": 17,
          "type": "timeseries",
          "title": "Elections, SMB servers fenced, calls refused",
          "gridPos": {"x": 8, "y": 66, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "max(increase(tenure_leader_changes_total{namespace=~\"$namespace\", job=\"$job\"}[$__rate_interval]))",
              "legendFormat": "changes of the leader"
            },
            {
              "refId": "B",
              "expr": "max(increase(tenure_smb_servers_expired_total{namespace=~\"$namespace\", job=\"$job\"}[$__rate_interval]))",
              "legendFormat": "SMB servers fenced"
            },
            {
              "refId": "C",
              "expr": "sum(increase(tenure_refused_calls_total{namespace=~\"$namespace\", job=\"$job\"}[$__rate_interval]))",
              "legendFormat": "calls refused"
            }
          ]
        },
        {
          "id": 18,
          "type": "timeseries",
          "title": "Disk that is free",
          "gridPos": {"x": 16, "y": 66, "w": 8, "h": 8},
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "percentunit", "min": 0, "max": 1}, "overrides": []},
          "targets": [
            {
              "refId": "A",
              "expr": "tenure_data_free_bytes{namespace=~\"$namespace\", job=\"$job\"} / tenure_data_size_bytes{namespace=~\"$namespace\", job=\"$job\"}",
              "legendFormat": "{{instance}}"
            }
          ]
        }
      ]
    }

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
              path: /readyz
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
      volumes:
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

