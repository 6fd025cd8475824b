# Unit tests of the alerts, for promtool. Each names every alert that fires at a moment, and so also that no other does.
rule_files: [../tenure/files/alerts.yaml]
evaluation_interval: 30s

tests:
  - name: An upgrade node by node fires nothing.
    interval: 30s
    input_series:
      - {series: 'tenure_build_info{job="nas", instance="n1", version="1"}', values: "1x4 _x3 _x60"}
      - {series: 'tenure_build_info{job="nas", instance="n1", version="2"}', values: "_x8 1x60"}
      - {series: 'tenure_build_info{job="nas", instance="n2", version="1"}', values: "1x10 _x60"}
      - {series: 'tenure_build_info{job="nas", instance="n2", version="2"}', values: "_x14 1x60"}
      - {series: 'tenure_ready{job="nas", instance="n1"}', values: "1x4 _x3 0x1 1x60"}
      - {series: 'tenure_ready{job="nas", instance="n2"}', values: "1x10 _x2 0x2 1x60"}
      - {series: 'tenure_has_leader{job="nas", instance="n1"}', values: "1x4 _x3 0x1 1x60"}
      - {series: 'tenure_has_leader{job="nas", instance="n2"}', values: "1x10 _x2 0x2 1x60"}
      - {series: 'tenure_is_leader{job="nas", instance="n1"}', values: "0x4 _x3 0x2 1x60"}
      - {series: 'tenure_is_leader{job="nas", instance="n2"}', values: "1x10 _x3 0x60"}
      - {series: 'tenure_is_leader{job="nas", instance="n3"}', values: "0x70"}
      - {series: 'tenure_voters{job="nas", instance="n1"}', values: "3x4 _x3 3x60"}
      - {series: 'tenure_voters{job="nas", instance="n2"}', values: "3x10 _x3 3x60"}
      - {series: 'tenure_voters{job="nas", instance="n3"}', values: "3x70"}
      - {series: 'tenure_voters_reachable{job="nas", instance="n1"}', values: "0x4 _x3 0x2 2x3 3x60"}
      - {series: 'tenure_voters_reachable{job="nas", instance="n2"}', values: "3x4 2x3 3x1 _x3 0x60"}
      - {series: 'tenure_voters_reachable{job="nas", instance="n3"}', values: "0x70"}
      - {series: 'tenure_leader_changes_total{job="nas", instance="n1"}', values: "4x4 _x3 1 1x2 2x60"}
      - {series: 'tenure_certificate_expires_timestamp_seconds{job="nas", instance="n1"}', values: "2592000x60"}
      - {series: 'tenure_data_free_bytes{job="nas", instance="n1"}', values: "5x60"}
      - {series: 'tenure_data_size_bytes{job="nas", instance="n1"}', values: "8x60"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 5m}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 25m}

  - name: Nobody can be scraped any more; another cluster goes on.
    interval: 30s
    input_series:
      - {series: 'tenure_build_info{job="nas", instance="n1", version="1"}', values: "1x4 stale _x300"}
      - {series: 'tenure_build_info{job="nas", instance="n2", version="1"}', values: "1x4 stale _x300"}
      - {series: 'tenure_build_info{job="other", instance="n1", version="1"}', values: "1x300"}
    promql_expr_test:
      - expr: count by (alertname, job, severity) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: [{labels: '{alertname="TenureDown", job="nas", severity="critical"}', value: 1}]

  - name: Nobody knows a leader; a node that does not is nothing as long as others do.
    interval: 30s
    input_series:
      - {series: 'tenure_has_leader{job="nas", instance="n1"}', values: "0x60"}
      - {series: 'tenure_has_leader{job="nas", instance="n2"}', values: "1x20 0x40"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 10m}
      - expr: count by (alertname, job, severity) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: [{labels: '{alertname="TenureNoLeader", job="nas", severity="critical"}', value: 1}]

  - name: One voter is gone, of three and of five, and the leader changes meanwhile.
    interval: 30s
    input_series:
      - {series: 'tenure_is_leader{job="three", instance="n1"}', values: "1x12 0x60"}
      - {series: 'tenure_is_leader{job="three", instance="n2"}', values: "0x12 1x60"}
      - {series: 'tenure_voters{job="three", instance="n1"}', values: "3x70"}
      - {series: 'tenure_voters{job="three", instance="n2"}', values: "3x70"}
      - {series: 'tenure_voters_reachable{job="three", instance="n1"}', values: "2x12 0x60"}
      - {series: 'tenure_voters_reachable{job="three", instance="n2"}', values: "0x12 2x60"}
      - {series: 'tenure_is_leader{job="five", instance="n1"}', values: "1x60"}
      - {series: 'tenure_is_leader{job="five", instance="n2"}', values: "0x60"}
      - {series: 'tenure_voters{job="five", instance="n1"}', values: "5x60"}
      - {series: 'tenure_voters{job="five", instance="n2"}', values: "5x60"}
      - {series: 'tenure_voters_reachable{job="five", instance="n1"}', values: "4x60"}
      - {series: 'tenure_voters_reachable{job="five", instance="n2"}', values: "0x60"}
      - {series: 'tenure_is_leader{job="one", instance="n1"}', values: "1x60"}
      - {series: 'tenure_voters{job="one", instance="n1"}', values: "1x60"}
      - {series: 'tenure_voters_reachable{job="one", instance="n1"}', values: "1x60"}
    promql_expr_test:
      - expr: count by (alertname, job, severity) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="TenureNoRedundancy", job="three", severity="critical"}', value: 1}
          - {labels: '{alertname="TenureVoterUnreachable", job="three", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureVoterUnreachable", job="five", severity="warning"}', value: 1}

  - name: A node waits to be added, and another one applies nothing.
    interval: 30s
    input_series:
      - {series: 'tenure_ready{job="nas", instance="n4"}', values: "0x60"}
      - {series: 'tenure_committed_index{job="nas", instance="n1"}', values: "0+1000x60"}
      - {series: 'tenure_applied_index{job="nas", instance="n1"}', values: "0+1000x5 5000x60"}
      - {series: 'tenure_committed_index{job="nas", instance="n2"}', values: "0+1000x60"}
      - {series: 'tenure_applied_index{job="nas", instance="n2"}', values: "0+1000x60"}
    promql_expr_test:
      - expr: count by (alertname, instance, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="TenureNodeNotReady", instance="n4", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureTableBehind", instance="n1", severity="warning"}', value: 1}

  - name: What counts up too often.
    interval: 30s
    input_series:
      - {series: 'tenure_leader_changes_total{job="nas", instance="n1"}', values: "1+1x60"}
      - {series: 'tenure_breaks_total{job="nas", instance="n1", ended="timed_out"}', values: "0x40 1+1x20"}
      - {series: 'tenure_breaks_total{job="nas", instance="n1", ended="acknowledged"}', values: "0+100x60"}
      - {series: 'tenure_smb_servers_expired_total{job="nas", instance="n1"}', values: "0x40 1x20"}
      - {series: 'tenure_refused_calls_total{job="nas", instance="n1"}', values: "0+1x60"}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples:
          - {labels: '{alertname="TenureLeaderChanges", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureRefusedCalls", severity="warning"}', value: 1}
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="TenureLeaderChanges", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureRefusedCalls", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureBreaksTimeOut", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureSmbServerExpired", severity="warning"}', value: 1}

  - name: What is slow, on n1; n2 does the same fast.
    interval: 30s
    input_series:
      - {series: 'tenure_log_sync_seconds_bucket{job="nas", instance="n1", le="0.05"}', values: "0x60"}
      - {series: 'tenure_log_sync_seconds_bucket{job="nas", instance="n1", le="0.5"}', values: "0+10x60"}
      - {series: 'tenure_log_sync_seconds_bucket{job="nas", instance="n1", le="+Inf"}', values: "0+10x60"}
      - {series: 'tenure_log_sync_seconds_bucket{job="nas", instance="n2", le="0.05"}', values: "0+10x60"}
      - {series: 'tenure_log_sync_seconds_bucket{job="nas", instance="n2", le="+Inf"}', values: "0+10x60"}
      - {series: 'tenure_commit_seconds_bucket{job="nas", instance="n1", le="0.25"}', values: "0x60"}
      - {series: 'tenure_commit_seconds_bucket{job="nas", instance="n1", le="0.5"}', values: "0+10x60"}
      - {series: 'tenure_commit_seconds_bucket{job="nas", instance="n1", le="+Inf"}', values: "0+10x60"}
      - {series: 'tenure_grant_seconds_bucket{job="nas", instance="n1", le="0.05"}', values: "0x60"}
      - {series: 'tenure_grant_seconds_bucket{job="nas", instance="n1", le="0.5"}', values: "0+10x60"}
      - {series: 'tenure_grant_seconds_bucket{job="nas", instance="n1", le="+Inf"}', values: "0+10x60"}
    promql_expr_test:
      - expr: count by (alertname, instance, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="TenureSlowDisk", instance="n1", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureSlowCommits", instance="n1", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureSlowGrants", instance="n1", severity="warning"}', value: 1}

  - name: What runs out, and an upgrade that stands still. The clock of a test begins at 0.
    interval: 30s
    input_series:
      - {series: 'tenure_certificate_expires_timestamp_seconds{job="nas", instance="n1"}', values: "700000x200"}
      - {series: 'tenure_certificate_expires_timestamp_seconds{job="nas", instance="n2"}', values: "86400x200"}
      - {series: 'tenure_data_free_bytes{job="nas", instance="n1"}', values: "10x200"}
      - {series: 'tenure_data_size_bytes{job="nas", instance="n1"}', values: "100x200"}
      - {series: 'tenure_data_free_bytes{job="nas", instance="n2"}', values: "2x200"}
      - {series: 'tenure_data_size_bytes{job="nas", instance="n2"}', values: "100x200"}
      - {series: 'tenure_build_info{job="nas", instance="n1", version="1"}', values: "1x200"}
      - {series: 'tenure_build_info{job="nas", instance="n2", version="2"}', values: "1x200"}
    promql_expr_test:
      - expr: count by (alertname, instance, severity) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="TenureCertificateExpires", instance="n2", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureCertificateExpires", instance="n2", severity="critical"}', value: 1}
          - {labels: '{alertname="TenureDiskFills", instance="n1", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureDiskFills", instance="n2", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureDiskFills", instance="n2", severity="critical"}', value: 1}
          - {labels: '{alertname="TenureVersionsDiffer", severity="warning"}', value: 1}

  - name: One share fails on a node and another on all; a short fault is nothing, and another cluster's share hides none.
    interval: 30s
    input_series:
      - {series: 'tenure_share_working{job="nas", instance="n1", share="one"}', values: "0x40"}
      - {series: 'tenure_share_working{job="nas", instance="n2", share="one"}', values: "1x40"}
      - {series: 'tenure_share_working{job="nas", instance="n1", share="all"}', values: "0x40"}
      - {series: 'tenure_share_working{job="nas", instance="n2", share="all"}', values: "0x40"}
      - {series: 'tenure_share_working{job="nas", instance="n1", share="short"}', values: "1x8 0x5 1x30"}
      - {series: 'tenure_share_working{job="nas", instance="n2", share="short"}', values: "1x40"}
      - {series: 'tenure_share_working{job="other", instance="n1", share="all"}', values: "1x40"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 30s}
      - expr: count by (alertname, instance, share, severity) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="TenureShareNotWorking", instance="n1", share="one", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureShareDown", share="all", severity="critical"}', value: 1}

  - name: Shares fill, with one alert for all nodes; a share of unknown size is nothing.
    interval: 30s
    input_series:
      - {series: 'tenure_share_free_bytes{job="nas", instance="n1", share="tight"}', values: "4x40"}
      - {series: 'tenure_share_size_bytes{job="nas", instance="n1", share="tight"}', values: "100x40"}
      - {series: 'tenure_share_free_bytes{job="nas", instance="n2", share="tight"}', values: "4x40"}
      - {series: 'tenure_share_size_bytes{job="nas", instance="n2", share="tight"}', values: "100x40"}
      - {series: 'tenure_share_free_bytes{job="nas", instance="n1", share="full"}', values: "2x40"}
      - {series: 'tenure_share_size_bytes{job="nas", instance="n1", share="full"}', values: "100x40"}
      - {series: 'tenure_share_free_bytes{job="nas", instance="n1", share="roomy"}', values: "20x40"}
      - {series: 'tenure_share_size_bytes{job="nas", instance="n1", share="roomy"}', values: "100x40"}
      - {series: 'tenure_share_free_bytes{job="nas", instance="n1", share="unknown"}', values: "0x40"}
      - {series: 'tenure_share_fullest_quota_percent{job="nas", instance="n1", share="roomy"}', values: "104x40"}
      - {series: 'tenure_share_size_bytes{job="nas", instance="n1", share="unknown"}', values: "0x40"}
    promql_expr_test:
      - expr: count by (alertname, share, severity) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="TenureShareFills", share="tight", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureShareFills", share="full", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureShareFills", share="full", severity="critical"}', value: 1}
          - {labels: '{alertname="TenureQuotaFills", share="roomy", severity="warning"}', value: 1}

  - name: A cluster stays degraded while its leader changes, and another recovers soon.
    interval: 30s
    input_series:
      - {series: 'tenure_degraded{job="nas", instance="n1"}', values: "1x10 0x30"}
      - {series: 'tenure_degraded{job="nas", instance="n2"}', values: "0x10 2x30"}
      - {series: 'tenure_degraded{job="other", instance="n1"}', values: "1x10 0x30"}
    promql_expr_test:
      - expr: count by (alertname, job, severity) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="TenureDegraded", job="nas", severity="warning"}', value: 1}

  - name: The storage fails a request, and audit lines are lost; refusals and missing files are nothing.
    interval: 30s
    input_series:
      - {series: 'tenure_share_errors_total{job="nas", instance="n1", share="a", cause="storage"}', values: "0x10 1x60"}
      - {series: 'tenure_share_errors_total{job="nas", instance="n2", share="a", cause="storage"}', values: "3x70"}
      - {series: 'tenure_share_errors_total{job="nas", instance="n2", share="a", cause="denied"}', values: "0+9x70"}
      - {series: 'tenure_share_errors_total{job="nas", instance="n2", share="a", cause="other"}', values: "0+9x70"}
      - {series: 'tenure_audit_lines_dropped_total{job="nas", instance="n1"}', values: "0x70"}
      - {series: 'tenure_audit_lines_dropped_total{job="nas", instance="n2"}', values: "0x10 40x60"}
    promql_expr_test:
      - expr: count by (alertname, instance, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TenureShareStorageErrors", instance="n1", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureAuditLinesDropped", instance="n2", severity="warning"}', value: 1}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 30m}

  - name: A schedule of snapshots fails, with one alert for all nodes; a failure that the next try mends is nothing.
    interval: 30s
    input_series:
      - {series: 'tenure_share_schedule_failing{job="nas", instance="n1", share="stuck"}', values: "1x40"}
      - {series: 'tenure_share_schedule_failing{job="nas", instance="n2", share="stuck"}', values: "1x40"}
      - {series: 'tenure_share_schedule_failing{job="nas", instance="n1", share="short"}', values: "0x10 1x3 0x30"}
    promql_expr_test:
      - expr: count by (alertname, share, severity) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="TenureSnapshotsFail", share="stuck", severity="warning"}', value: 1}

  - name: A share is slow; one slow request in a thousand, and an idle share, are nothing.
    interval: 30s
    input_series:
      - {series: 'tenure_share_request_seconds_bucket{job="nas", instance="n1", share="slow", le="1"}', values: "0+950x40"}
      - {series: 'tenure_share_request_seconds_bucket{job="nas", instance="n1", share="slow", le="10"}', values: "0+1000x40"}
      - {series: 'tenure_share_request_seconds_bucket{job="nas", instance="n1", share="slow", le="+Inf"}', values: "0+1000x40"}
      - {series: 'tenure_share_request_seconds_bucket{job="nas", instance="n1", share="fast", le="1"}', values: "0+999x40"}
      - {series: 'tenure_share_request_seconds_bucket{job="nas", instance="n1", share="fast", le="10"}', values: "0+1000x40"}
      - {series: 'tenure_share_request_seconds_bucket{job="nas", instance="n1", share="fast", le="+Inf"}', values: "0+1000x40"}
      - {series: 'tenure_share_request_seconds_bucket{job="nas", instance="n1", share="idle", le="1"}', values: "0+0x40"}
      - {series: 'tenure_share_request_seconds_bucket{job="nas", instance="n1", share="idle", le="10"}', values: "0+0x40"}
      - {series: 'tenure_share_request_seconds_bucket{job="nas", instance="n1", share="idle", le="+Inf"}', values: "0+0x40"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 5m}
      - expr: count by (alertname, share, severity) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="TenureSlowShare", share="slow", severity="warning"}', value: 1}

  - name: Nobody holds one address, and only one node can take another; a move, and a cluster of one node, are nothing.
    interval: 30s
    input_series:
      - {series: 'tenure_voters{job="nas", instance="n1"}', values: "3x40"}
      - {series: 'tenure_address_held{job="nas", instance="n1", address="10.0.0.50"}', values: "0x40"}
      - {series: 'tenure_address_usable{job="nas", instance="n1", address="10.0.0.50"}', values: "0x40"}
      - {series: 'tenure_address_held{job="nas", instance="n2", address="10.0.0.50"}', values: "0x40"}
      - {series: 'tenure_address_usable{job="nas", instance="n2", address="10.0.0.50"}', values: "0x40"}
      - {series: 'tenure_address_held{job="nas", instance="n1", address="10.0.0.51"}', values: "1x40"}
      - {series: 'tenure_address_usable{job="nas", instance="n1", address="10.0.0.51"}', values: "1x40"}
      - {series: 'tenure_address_held{job="nas", instance="n2", address="10.0.0.51"}', values: "0x40"}
      - {series: 'tenure_address_usable{job="nas", instance="n2", address="10.0.0.51"}', values: "0x40"}
      - {series: 'tenure_address_held{job="nas", instance="n1", address="10.0.0.52"}', values: "1x28 0x11"}
      - {series: 'tenure_address_usable{job="nas", instance="n1", address="10.0.0.52"}', values: "1x40"}
      - {series: 'tenure_address_held{job="nas", instance="n2", address="10.0.0.52"}', values: "0x30 1x9"}
      - {series: 'tenure_address_usable{job="nas", instance="n2", address="10.0.0.52"}', values: "1x40"}
      - {series: 'tenure_voters{job="single", instance="n1"}', values: "1x40"}
      - {series: 'tenure_address_held{job="single", instance="n1", address="10.0.0.50"}', values: "1x40"}
      - {series: 'tenure_address_usable{job="single", instance="n1", address="10.0.0.50"}', values: "1x40"}
    promql_expr_test:
      - expr: count by (alertname, address, severity) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="TenureAddressNotHeld", address="10.0.0.50", severity="critical"}', value: 1}
          - {labels: '{alertname="TenureAddressNoStandby", address="10.0.0.51", severity="warning"}', value: 1}

  - name: A fence fails, files wait for it, and a write has landed late; a quick fence is nothing.
    interval: 30s
    input_series:
      - {series: 'tenure_fences_failing{job="nas", instance="n1"}', values: "0x4 1x6"}
      - {series: 'tenure_quarantine_age_seconds{job="nas", instance="n1"}', values: "0 2 0 0 0 30+30x5"}
      - {series: 'tenure_late_changes_total{job="nas", instance="n2"}', values: "0x4 1x6"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 1m}
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="TenureFenceFails", severity="critical"}', value: 1}
          - {labels: '{alertname="TenureFilesInQuarantine", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureLateWrite", severity="critical"}', value: 1}

  - name: The storage hangs, and writes are lost, with one alert for all nodes; a short hang is nothing.
    interval: 30s
    input_series:
      - {series: 'tenure_share_hang_seconds{job="nas", instance="n1", share="a"}', values: "0 20 0 0 0 30+30x5"}
      - {series: 'tenure_damaged_opens_total{job="nas", instance="n1"}', values: "0x4 1x6"}
      - {series: 'tenure_damaged_opens_total{job="nas", instance="n2"}', values: "0x4 1x6"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 30s}
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="TenureStorageHangs", severity="critical"}', value: 1}
          - {labels: '{alertname="TenureWritesLost", severity="critical"}', value: 1}

  - name: The domain refuses the account, does not answer, or takes no password; a restart of a controller is nothing.
    interval: 1m
    input_series:
      - {series: 'tenure_domain_account_refused{job="reset", instance="n1"}', values: "0x10 1x40"}
      - {series: 'tenure_domain_unreachable{job="away", instance="n1"}', values: "0 1 1 1 0x6 1x40"}
      - {series: 'tenure_domain_password_change_failing{job="stuck", instance="n2"}', values: "1x50"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 3m}
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="TenureDomainRefusesAccount", severity="critical"}', value: 1}
          - {labels: '{alertname="TenureDomainUnreachable", severity="warning"}', value: 1}
          - {labels: '{alertname="TenureDomainPasswordNotChanged", severity="warning"}', value: 1}
