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
          description: Its /readyz says why. It may be draining, be behind, know no leader, wait for the rule level, or wait to be added to the cluster.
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
      - alert: TenureDegraded
        expr: max by (namespace, job) (max_over_time(tenure_degraded[2m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The cluster {{ $labels.job }} has been degraded for 10 minutes.
          description: The first line of `tenure status` has the reasons.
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
      - alert: TenureStorageHangs
        expr: tenure_share_hang_seconds > 30
        labels: {severity: critical}
        annotations:
          summary: A call of {{ $labels.instance }} to the share {{ $labels.share }} has hung for {{ $value | humanizeDuration }}.
          description: Clients wait. `tenure doctor` says whether the storage works for other nodes.
      - alert: TenureShareFills
        expr: min by (namespace, job, share) (tenure_share_free_bytes / (tenure_share_size_bytes > 0)) < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The share {{ $labels.share }} of {{ $labels.job }} has {{ $value | humanizePercentage }} left.
          description: Clients cannot write to a full share. Delete files, or raise its size or that of its file system.
      - alert: TenureShareFills
        expr: min by (namespace, job, share) (tenure_share_free_bytes / (tenure_share_size_bytes > 0)) < 0.03
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The share {{ $labels.share }} of {{ $labels.job }} has {{ $value | humanizePercentage }} left.
          description: Clients cannot write to a full share. Delete files, or raise its size or that of its file system.
      - alert: TenureQuotaFills
        expr: max by (namespace, job, share) (tenure_share_fullest_quota_percent) >= 90
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A quota in the share {{ $labels.share }} of {{ $labels.job }} is {{ $value }} % used.
          description: '`tenure status` names the home, folder or user. Raise the quota, or have files deleted.'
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
      - alert: TenureWritesLost
        expr: max by (namespace, job) (increase(tenure_damaged_opens_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: Answered writes may have been lost in {{ $labels.job }}.
          description: "`tenure doctor` names the files. Their clients got an error. Check the files, or copy them again."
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
