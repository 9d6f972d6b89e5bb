# Unit tests for the alert rules: `promtool test rules rules_test.yml`.
rule_files: [rules.yml]
evaluation_interval: 1m

tests:
  - name: no alert fires on a healthy cluster
    interval: 1m
    input_series:
      - {series: 'up{job="parley-edge", instance="edge-1", region="eu"}', values: '1x60'}
      - {series: 'up{job="parley-cell", instance="cell-1", region="eu", cell="eu-1"}', values: '1x60'}
      - {series: 'parley_edge_sockets{region="eu"}', values: '5000x60'}
      - {series: 'parley_edge_homeless_sockets{region="eu"}', values: '0x10 40 0x50'}
      - {series: 'parley_edge_requests_total{region="eu", code="200"}', values: '0+6000x60'}
      - {series: 'parley_edge_requests_total{region="eu", code="503"}', values: '0+30x60'}
      - {series: 'parley_edge_refused_total{region="eu", kind="unavailable"}', values: '0+1x60'}
      - {series: 'parley_edge_refused_total{region="eu", kind="invalid"}', values: '0+900x60'}
      - {series: 'parley_gateway_posts_total{cell="eu-1"}', values: '0+900x60'}
      - {series: 'parley_channel_commit_seconds_bucket{cell="eu-1", le="0.1"}', values: '0+900x60'}
      - {series: 'parley_channel_commit_seconds_bucket{cell="eu-1", le="+Inf"}', values: '0+900x60'}
      - {series: 'parley_control_cell_silent{cell="eu-1"}', values: '0x60'}
      - {series: 'parley_control_cell_silent{cell="not-started"}', values: '1x60'}
      - {series: 'parley_control_cell_workspaces{cell="not-started"}', values: '0x60'}
      - {series: 'parley_control_is_leader{instance="control-1"}', values: '0x20 1x40'}
      - {series: 'parley_control_is_leader{instance="control-2"}', values: '1x20 0x40'}
      - {series: 'parley_control_commit_index{instance="control-1"}', values: '100+10x60'}
      - {series: 'parley_control_applied_index{instance="control-1"}', values: '100+10x60'}
      - {series: 'parley_control_applied_index{instance="control-2"}', values: '90+10x60'}
      - {series: 'parley_control_move_phase_seconds{phase="switching"}', values: '0x30 4 0x30'}
      - {series: 'parley_control_move_phase_seconds{phase="copying"}', values: '0+60x60'}
      - {series: 'parley_control_moves_total{outcome="stayed"}', values: '3x60'}
      - {series: 'parley_worker_lag_events{cell="eu-1", group="search"}', values: '0x10 90000x10 0x40'}
      - {series: 'parley_channel_lag_changes{cell="eu-1", server="eu-1-cs-1"}', values: '12x60'}
      - {series: 'parley_disk_free_bytes{instance="cell-1"}', values: '50e9x60'}
      - {series: 'parley_disk_size_bytes{instance="cell-1"}', values: '100e9x60'}
      - {series: 'parley_certificate_end_timestamp_seconds{instance="cell-1", certificate="role"}', values: '2e6x60'}
      - {series: 'parley_engine_up{cell="eu-1", engine="redis"}', values: '1x10 0x1 1x50'}
      # One push endpoint is unreachable, and a large mailing takes eight minutes.
      - {series: 'parley_notifications_backlog{cell="eu-1", provider="webpush"}', values: '3x60'}
      - {series: 'parley_notifications_backlog_age_seconds{cell="eu-1", provider="webpush"}', values: '0+60x60'}
      - {series: 'parley_notifications_backlog{cell="eu-1", provider="email"}', values: '9600-1200x8 0x51'}
      - {series: 'parley_notifications_backlog_age_seconds{cell="eu-1", provider="email"}', values: '0+60x8 0x51'}
      - {series: 'parley_notifications_deliveries_total{cell="eu-1", provider="webpush", outcome="sent"}', values: '0+100x60'}
      - {series: 'parley_notifications_deliveries_total{cell="eu-1", provider="webpush", outcome="retried"}', values: '0+3x60'}
      - {series: 'parley_notifications_deliveries_total{cell="eu-1", provider="fcm", outcome="sent"}', values: '0x60'}
      - {series: 'parley_notifications_deliveries_total{cell="eu-1", provider="fcm", outcome="failed"}', values: '0x10 2x50'}
      - {series: 'parley_files_store_errors_total{cell="eu-1"}', values: '0x10 20x50'}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 60m}

  - name: a cell goes down during a move
    interval: 1m
    input_series:
      - {series: 'up{job="parley-edge", instance="edge-1", region="eu"}', values: '1x20'}
      - {series: 'up{job="parley-cell", instance="cell-1", region="eu", cell="eu-1"}', values: '1x5 0x15'}
      - {series: 'parley_edge_sockets{region="eu"}', values: '5000x20'}
      - {series: 'parley_edge_homeless_sockets{region="eu"}', values: '0x5 1200x15'}
      - {series: 'parley_control_is_leader{instance="control-1"}', values: '1x20'}
      - {series: 'parley_control_cell_silent{cell="eu-1"}', values: '0x5 1x15'}
      - {series: 'parley_control_cell_workspaces{cell="eu-1"}', values: '7x20'}
      - {series: 'parley_control_cell_silent{cell="eu-2"}', values: '0x20'}
      - {series: 'parley_control_move_phase_seconds{phase="committed"}', values: '0x5 0+60x15'}
    alert_rule_test:
      - eval_time: 15m
        alertname: ParleyCannotConnect
        exp_alerts:
          - exp_labels: {severity: page, region: eu}
            exp_annotations:
              summary: "Users in region eu cannot connect or are not receiving messages."
              runbook_url: docs/runbooks/cannot-connect.md
      - eval_time: 15m
        alertname: ParleyCellSilent
        exp_alerts:
          - exp_labels: {severity: page, cell: eu-1}
            exp_annotations:
              summary: "Cell eu-1 has stopped reporting. If it is down, its users cannot read or post."
              runbook_url: docs/runbooks/cell-silent.md
      - eval_time: 15m
        alertname: ParleyProcessDown
        exp_alerts:
          - exp_labels: {severity: ticket, job: parley-cell, instance: cell-1, region: eu, cell: eu-1}
            exp_annotations:
              summary: "cell-1 (parley-cell) is not responding. Redundancy is reduced; a single-process cell is down, and only its workspaces with a standby fail over."
              runbook_url: docs/runbooks/process-down.md
      - eval_time: 15m
        alertname: ParleyMoveStuck
        exp_alerts:
          - exp_labels: {severity: page, phase: committed}
            exp_annotations:
              summary: "A move is stuck in cutover. The workspace may be unavailable."
              runbook_url: docs/runbooks/move-stuck.md

  - name: the alert fires although connections without a gateway close and reconnect every minute
    interval: 15s
    input_series:
      - {series: 'parley_edge_sockets{region="eu"}', values: '5000x40'}
      - {series: 'parley_edge_homeless_sockets{region="eu"}', values: '0x4 900x2 0 900x2 0 900x2 0 900x2 0 900x2 0 900x2 0'}
      - {series: 'parley_control_is_leader{instance="control-1"}', values: '1x40'}
    promql_expr_test:
      - expr: sum by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="ParleyCannotConnect"}', value: 1}

  - name: all edges of a region and the control plane are down
    interval: 1m
    input_series:
      - {series: 'up{job="parley-edge", instance="edge-1", region="eu"}', values: '0x20'}
      - {series: 'up{job="parley-edge", instance="edge-2", region="eu"}', values: '0x20'}
      - {series: 'up{job="parley-edge", instance="edge-3", region="us"}', values: '1x20'}
    promql_expr_test:
      - expr: sum by (alertname, region) (ALERTS{alertstate="firing", severity="page"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="ParleyCannotConnect", region="eu"}', value: 1}
          - {labels: '{alertname="ParleyNoLeader"}', value: 1}

  - name: WebSocket posts are rejected, HTTP requests fail, and commits take two seconds
    interval: 1m
    input_series:
      - {series: 'parley_edge_requests_total{region="us", code="201"}', values: '0+600x20'}
      - {series: 'parley_edge_requests_total{region="us", code="503"}', values: '0+60x20'}
      - {series: 'parley_edge_refused_total{region="eu", kind="unknown"}', values: '0+60x20'}
      - {series: 'parley_gateway_posts_total{cell="eu-1"}', values: '0+900x20'}
      - {series: 'parley_channel_commit_seconds_bucket{cell="eu-1", server="a", le="1.6"}', values: '0+0x20'}
      - {series: 'parley_channel_commit_seconds_bucket{cell="eu-1", server="a", le="3.2"}', values: '0+60x20'}
      - {series: 'parley_channel_commit_seconds_bucket{cell="eu-1", server="a", le="+Inf"}', values: '0+60x20'}
      - {series: 'parley_control_is_leader{instance="control-1"}', values: '1x20'}
    promql_expr_test:
      - expr: sum by (alertname, region, cell) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="ParleyRequestsFail", region="us"}', value: 1}
          - {labels: '{alertname="ParleyRequestsFail"}', value: 1}
          - {labels: '{alertname="ParleyPostsSlow", cell="eu-1"}', value: 1}

  - name: problems without immediate user impact raise tickets, and a full etcd pages
    interval: 1m
    input_series:
      - {series: 'parley_control_is_leader{instance="control-1"}', values: '1x60'}
      - {series: 'parley_control_commit_index{instance="control-1"}', values: '100+10x60'}
      - {series: 'parley_control_applied_index{instance="control-1"}', values: '100+10x60'}
      - {series: 'parley_control_applied_index{instance="control-2"}', values: '100x60'}
      - {series: 'parley_control_move_phase_seconds{phase="copying"}', values: '30000x60'}
      - {series: 'parley_control_moves_total{outcome="stayed"}', values: '0x30 1x30'}
      - {series: 'parley_worker_lag_events{cell="eu-1", group="search"}', values: '20000x60'}
      - {series: 'parley_disk_free_bytes{instance="cell-1"}', values: '5e9x60'}
      - {series: 'parley_disk_size_bytes{instance="cell-1"}', values: '100e9x60'}
      - {series: 'parley_certificate_end_timestamp_seconds{instance="cell-1", certificate="role"}', values: '900000x60'}
      - {series: 'parley_engine_up{cell="eu-1", engine="redis", instance="cell-1"}', values: '1x60'}
      - {series: 'parley_engine_up{cell="eu-1", engine="redis", instance="cell-2"}', values: '0x60'}
      - {series: 'parley_control_etcd_full{region="eu", instance="control-1"}', values: '1x60'}
      - {series: 'parley_control_etcd_full{region="us", instance="control-1"}', values: '0x60'}
    promql_expr_test:
      - expr: sum by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="ParleyControlBehind", severity="ticket"}', value: 1}
          - {labels: '{alertname="ParleyMoveStuck", severity="ticket"}', value: 1}
          - {labels: '{alertname="ParleyMoveStayed", severity="ticket"}', value: 1}
          - {labels: '{alertname="ParleyIndexBehind", severity="ticket"}', value: 1}
          - {labels: '{alertname="ParleyDiskNearlyFull", severity="ticket"}', value: 1}
          - {labels: '{alertname="ParleyCertificateEnds", severity="ticket"}', value: 1}
          - {labels: '{alertname="ParleyEngineAway", severity="ticket"}', value: 1}
          - {labels: '{alertname="ParleyRegistryFull", severity="page"}', value: 1}

  - name: automatic moves fail for a while
    interval: 1m
    input_series:
      - {series: 'parley_control_is_leader{instance="control-1"}', values: '1x30'}
      - {series: 'parley_control_rebalance_failing_cells{instance="control-1"}', values: '0x9 1x9 0x9'}
    promql_expr_test:
      - expr: sum by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="ParleyRebalancingFails", severity="ticket"}', value: 1}
      - expr: sum by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: []

  - name: notification providers and file storage fail
    interval: 1m
    input_series:
      - {series: 'parley_control_is_leader{instance="control-1"}', values: '1x30'}
      - {series: 'parley_notifications_backlog{cell="eu-1", provider="webpush"}', values: '0+50x30'}
      - {series: 'parley_notifications_backlog_age_seconds{cell="eu-1", provider="webpush"}', values: '0+60x30'}
      - {series: 'parley_notifications_backlog_age_seconds{cell="eu-2", provider="planner"}', values: '0+60x30'}
      - {series: 'parley_worker_lag_events{cell="us-1", group="notifications"}', values: '20000x30'}
      - {series: 'parley_notifications_deliveries_total{cell="eu-1", provider="email", outcome="sent"}', values: '500x30'}
      - {series: 'parley_notifications_deliveries_total{cell="eu-1", provider="email", outcome="failed"}', values: '0+2x30'}
      - {series: 'parley_files_store_errors_total{cell="eu-1"}', values: '0+2x30'}
    promql_expr_test:
      - expr: sum by (alertname, severity, cell, provider) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="ParleyNotificationBacklog", severity="page", cell="eu-1", provider="webpush"}', value: 1}
          - {labels: '{alertname="ParleyNotificationBacklog", severity="page", cell="eu-2", provider="planner"}', value: 1}
          - {labels: '{alertname="ParleyNotificationBacklog", severity="page", cell="us-1"}', value: 1}
          - {labels: '{alertname="ParleyNotificationsFail", severity="ticket", cell="eu-1", provider="email"}', value: 1}
          - {labels: '{alertname="ParleyFileStorageFails", severity="page", cell="eu-1"}', value: 1}

  - name: lost and incomplete cells
    interval: 1m
    input_series:
      - {series: 'parley_control_cell_lost{cell="eu-1"}', values: '0x5 1x30'}
      - {series: 'parley_control_cell_unserved_workspaces{cell="eu-1"}', values: '0x5 7x30'}
      - {series: 'parley_cell_store_fault{cell="eu-2", instance="cell-2"}', values: '0x5 1x30'}
      - {series: 'parley_control_cell_lost{cell="eu-3"}', values: '0x35'}
      - {series: 'parley_control_cell_unserved_workspaces{cell="eu-3"}', values: '0x5 3x30'}
      - {series: 'parley_control_cell_silent{cell="eu-4"}', values: '0x5 1x30'}
      - {series: 'parley_control_cell_unserved_workspaces{cell="eu-4"}', values: '0x5 2x30'}
    alert_rule_test:
      - eval_time: 4m
        alertname: ParleyCellLost
      - eval_time: 30m
        alertname: ParleyCellLost
        exp_alerts:
          - exp_labels: {severity: page, cell: eu-1}
            exp_annotations:
              summary: "Cell eu-1 is running without its data and refuses to serve."
              runbook_url: docs/runbooks/cell-lost.md
          - exp_labels: {severity: page, cell: eu-2}
            exp_annotations:
              summary: "Cell eu-2 is running without its data and refuses to serve."
              runbook_url: docs/runbooks/cell-lost.md
      - eval_time: 4m
        alertname: ParleyWorkspacesUnserved
      - eval_time: 30m
        alertname: ParleyWorkspacesUnserved
        exp_alerts:
          - exp_labels: {severity: page, cell: eu-3}
            exp_annotations:
              summary: "Cell eu-3 is running but does not hold 3 of its workspaces."
              runbook_url: docs/runbooks/workspaces-unserved.md

  - name: the wrong etcd, a pending reconciliation and missing snapshots
    interval: 1m
    input_series:
      - {series: 'parley_registry_cluster_mismatch{instance="edge-1"}', values: '0x5 1x30'}
      - {series: 'parley_registry_etcd_split{instance="edge-2"}', values: '0x5 1x30'}
      - {series: 'parley_control_reconciling{instance="control-1"}', values: '0x5 1x30'}
      - {series: 'parley_control_snapshot_interval_seconds{instance="control-1"}', values: '120x35'}
      - {series: 'parley_control_snapshot_last_success_timestamp_seconds{instance="control-1"}', values: '0x35'}
      - {series: 'parley_control_snapshot_interval_seconds{instance="control-2"}', values: '120x35'}
      - {series: 'parley_control_snapshot_last_success_timestamp_seconds{instance="control-2"}', values: '0+60x35'}
    alert_rule_test:
      - eval_time: 4m
        alertname: ParleyClusterMismatch
      - eval_time: 30m
        alertname: ParleyClusterMismatch
        exp_alerts:
          - exp_labels: {severity: page, instance: edge-1}
            exp_annotations:
              summary: "edge-1 ignores its region's etcd, which belongs to another cluster."
              runbook_url: docs/runbooks/cluster-mismatch.md
      - eval_time: 4m
        alertname: ParleyEtcdSplit
      - eval_time: 30m
        alertname: ParleyEtcdSplit
        exp_alerts:
          - exp_labels: {severity: page, instance: edge-2}
            exp_annotations:
              summary: "The etcd endpoints of edge-2 reach more than one etcd cluster."
              runbook_url: docs/runbooks/etcd-split.md
      - eval_time: 4m
        alertname: ParleyReconciliationPending
      - eval_time: 30m
        alertname: ParleyReconciliationPending
        exp_alerts:
          - exp_labels: {severity: ticket}
            exp_annotations:
              summary: "The control plane is still reconciling with the cells. Workspaces cannot be created, moved or deleted."
              runbook_url: docs/runbooks/reconciliation-pending.md
      - eval_time: 4m
        alertname: ParleySnapshotStale
      - eval_time: 30m
        alertname: ParleySnapshotStale
        exp_alerts:
          - exp_labels: {severity: ticket, instance: control-1}
            exp_annotations:
              summary: "Control node control-1 has not written a scheduled snapshot for three intervals."
              runbook_url: docs/runbooks/snapshot-stale.md

  - name: brief replication and backup problems fire no alert
    interval: 1m
    input_series:
      - {series: 'parley_control_standby_not_ready_seconds', values: '0+60x10 0x80'}
      - {series: 'parley_control_replication_lag_seconds{cell="eu-1", partner="us-1"}', values: '0.09x10 1.5x2 0.09x80'}
      - {series: 'parley_control_replication_failing_seconds{cell="eu-1", partner="us-1"}', values: '0x20 20 80 0x70'}
      - {series: 'parley_control_failovers_total{kind="automatic"}', values: '4x90'}
      - {series: 'parley_control_failovers_total{kind="manual"}', values: '0x10 7x80'}
      - {series: 'parley_control_retained_copies{cell="eu-1"}', values: '1x30 0x60'}
      - {series: 'parley_backup_lag_seconds{cell="eu-1"}', values: '0+60x40 30x50'}
      - {series: 'parley_backup_failing_workspaces{cell="eu-1"}', values: '0x10 3x5 0x75'}
      - {series: 'parley_backup_lost_chunks{cell="eu-1"}', values: '0x90'}
      - {series: 'parley_edge_relayed_gateways{region="us"}', values: '0x10 2x3 0x77'}
      - {series: 'parley_control_is_leader', values: '1x90'}
      # The quorum is at risk, but no workspace has a standby.
      - {series: 'parley_control_quorum_at_risk{region="eu"}', values: '1x90'}
      - {series: 'parley_control_standby_workspaces{status="none"}', values: '9x90'}
      - {series: 'parley_control_standby_workspaces{status="ready"}', values: '0x90'}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[90m])', eval_time: 90m}

  - name: standbys and backups stay broken after a failover
    interval: 1m
    input_series:
      - {series: 'parley_control_standby_not_ready_seconds', values: '0+60x90'}
      - {series: 'parley_control_replication_lag_seconds{cell="eu-1", partner="us-1"}', values: '1.5x90'}
      - {series: 'parley_control_replication_failing_seconds{cell="eu-1", partner="us-1"}', values: '0x90'}
      - {series: 'parley_control_replication_lag_seconds{cell="eu-2", partner="us-2"}', values: '2x90'}
      - {series: 'parley_control_replication_failing_seconds{cell="eu-2", partner="us-2"}', values: '0+60x90'}
      - {series: 'parley_control_failovers_total{kind="automatic"}', values: '0x30 12x60'}
      - {series: 'parley_control_rollbacks_total', values: '0x30 1x60'}
      - {series: 'parley_control_integrity_findings', values: '0x10 1x3 0x20 1x60'}
      - {series: 'parley_control_quorum_at_risk{region="eu"}', values: '1x90'}
      - {series: 'parley_control_quorum_at_risk{region="us"}', values: '0x90'}
      - {series: 'parley_control_standby_workspaces{status="ready"}', values: '3x90'}
      - {series: 'parley_control_retained_copies{cell="eu-1"}', values: '1x30 stale 1x60'}
      - {series: 'parley_backup_lag_seconds{cell="eu-1", instance="a"}', values: '0+60x90'}
      - {series: 'parley_backup_lag_seconds{cell="eu-1", instance="b"}', values: '0x90'}
      - {series: 'parley_backup_failing_workspaces{cell="eu-1"}', values: '2x90'}
      - {series: 'parley_backup_failing_workspaces{cell="eu-2"}', values: '0x90'}
      - {series: 'parley_backup_lost_chunks{cell="eu-2"}', values: '1x90'}
      - {series: 'parley_edge_relayed_gateways{region="us"}', values: '2x90'}
    alert_rule_test:
      - eval_time: 70m
        alertname: ParleyStandbyNotReady
        exp_alerts:
          - exp_labels: {severity: ticket}
            exp_annotations:
              summary: "A workspace has had no ready standby for 1h 10m 0s. It cannot fail over automatically."
              runbook_url: docs/runbooks/standby-not-ready.md
      - eval_time: 70m
        alertname: ParleyReplicationSlow
        exp_alerts:
          - exp_labels: {severity: ticket, cell: eu-1, partner: us-1}
            exp_annotations:
              summary: "Cell us-1 takes 1.5s to confirm changes from cell eu-1. Writes with a standby there wait that long."
              runbook_url: docs/runbooks/replication-slow.md
      - eval_time: 70m
        alertname: ParleyReplicationFails
        exp_alerts:
          - exp_labels: {severity: ticket, cell: eu-2, partner: us-2}
            exp_annotations:
              summary: "Heartbeats from cell eu-2 to cell us-2 are failing. Standbys between them are out of date."
              runbook_url: docs/runbooks/replication-fails.md
      - eval_time: 70m
        alertname: ParleyFailedOver
        exp_alerts:
          - exp_labels: {severity: ticket}
            exp_annotations:
              summary: "Workspaces failed over automatically in the last hour. They are unprotected until their new standbys are ready."
              runbook_url: docs/runbooks/failed-over.md
      - eval_time: 70m
        alertname: ParleyRolledBack
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations:
              summary: "A cell returned with older data in the last hour. Its workspaces without a ready standby are locked if they may have lost changes."
              runbook_url: docs/runbooks/rolled-back.md
      - eval_time: 14m
        alertname: ParleyDataDamaged
      - eval_time: 70m
        alertname: ParleyDataDamaged
        exp_alerts:
          - exp_labels: {severity: ticket}
            exp_annotations:
              summary: "Stored data is damaged, or two copies of a workspace differ, and the cluster has not repaired it."
              runbook_url: docs/runbooks/data-damaged.md
      - eval_time: 70m
        alertname: ParleyQuorumAtRisk
        exp_alerts:
          - exp_labels: {severity: ticket, region: eu}
            exp_annotations:
              summary: "Losing region eu would also lose the control plane's quorum, so its workspaces would not fail over."
              runbook_url: docs/runbooks/quorum-at-risk.md
      - eval_time: 70m
        alertname: ParleyCopyRetained
        exp_alerts:
          - exp_labels: {severity: ticket, cell: eu-1}
            exp_annotations:
              summary: "Cell eu-1 retains a copy from before a forced failover or a restore. It may have the only record of some messages."
              runbook_url: docs/runbooks/copy-retained.md
      - eval_time: 70m
        alertname: ParleyBackupStale
        exp_alerts:
          - exp_labels: {severity: ticket, cell: eu-1}
            exp_annotations:
              summary: "Cell eu-1 has changes from 1h 10m 0s ago that are not backed up."
              runbook_url: docs/runbooks/backup-stale.md
      - eval_time: 70m
        alertname: ParleyBackupFails
        exp_alerts:
          - exp_labels: {severity: ticket, cell: eu-1}
            exp_annotations:
              summary: "Backups of cell eu-1 are failing or incomplete."
              runbook_url: docs/runbooks/backup-fails.md
          - exp_labels: {severity: ticket, cell: eu-2}
            exp_annotations:
              summary: "Backups of cell eu-2 are failing or incomplete."
              runbook_url: docs/runbooks/backup-fails.md
      - eval_time: 70m
        alertname: ParleyEdgeRelaying
        exp_alerts:
          - exp_labels: {severity: ticket, region: us}
            exp_annotations:
              summary: "Edges in region us cannot reach some gateways directly, and are relaying or trying to relay through another region."
              runbook_url: docs/runbooks/edge-relaying.md

  - name: sustained throttling and shedding alert, but spikes and rate limits do not
    interval: 1m
    input_series:
      - {series: 'parley_workspace_throttled_seconds_total{cell="throttling", workspace="W1"}', values: '0+50x30'}
      - {series: 'parley_admission_requests_total{cell="shedding", outcome="admitted"}', values: '0+900x30'}
      - {series: 'parley_admission_requests_total{cell="shedding", outcome="shed"}', values: '0+100x30'}
      - {series: 'parley_workspace_throttled_seconds_total{cell="spike", workspace="W2"}', values: '0x15 0+60x4 240x10'}
      - {series: 'parley_admission_requests_total{cell="limited", outcome="shed"}', values: '0x30'}
      - {series: 'parley_admission_requests_total{cell="limited", outcome="limited"}', values: '0+900x30'}
    alert_rule_test:
      - eval_time: 21m
        alertname: ParleyCellOverloaded
        exp_alerts:
          - exp_labels: {severity: ticket, cell: shedding}
            exp_annotations:
              summary: "Cell shedding keeps throttling or refusing requests because it is overloaded."
              runbook_url: docs/runbooks/cell-overloaded.md
          - exp_labels: {severity: ticket, cell: throttling}
            exp_annotations:
              summary: "Cell throttling keeps throttling or refusing requests because it is overloaded."
              runbook_url: docs/runbooks/cell-overloaded.md

  - name: one machine restarts, one is lost and removed, and the leader changes
    interval: 1m
    input_series:
      - {series: 'parley_control_machine_up{instance="a", machine="main-2"}', values: '1 1 0 0 0 1 1 1 stale'}
      - {series: 'parley_control_machine_up{instance="a", machine="us-1"}', values: '1 1 1 1 1 0 0 0 stale'}
      - {series: 'parley_control_machine_up{instance="b", machine="main-2"}', values: '_x8 1x12'}
      - {series: 'parley_control_machine_up{instance="b", machine="us-1"}', values: '_x8 0x6 stale'}
      - {series: 'up{job="parley-serve", instance="a", region="main", cell="main-1"}', values: '1x20'}
      - {series: 'up{job="parley-serve", instance="c", region="us", cell="us-1"}', values: '1x4 0x15'}
    alert_rule_test:
      - {eval_time: 9m, alertname: ParleyMachineDown}
      - eval_time: 11m
        alertname: ParleyMachineDown
        exp_alerts:
          - exp_labels: {severity: ticket, machine: us-1}
            exp_annotations:
              summary: "Machine us-1 does not respond. Another failure may cause an outage."
              runbook_url: docs/runbooks/machine-down.md
      - {eval_time: 11m, alertname: ParleyCannotConnect} # the users of region us connect to another machine
      - {eval_time: 16m, alertname: ParleyMachineDown}

  - name: one machine is slow for a moment, and another stays so
    interval: 1m
    input_series:
      - {series: 'parley_control_verdict{name="main-1", state="degraded", cause="cpu"}', values: '1 1 stale'}
      - {series: 'parley_control_verdict{name="main-1", state="healthy"}', values: '_ _ 1x8'}
      - {series: 'parley_control_verdict{name="main-2", state="degraded", cause="disk"}', values: '1x10'}
    alert_rule_test:
      - {eval_time: 3m, alertname: ParleyMachineDegraded}
      - eval_time: 8m
        alertname: ParleyMachineDegraded
        exp_alerts:
          - exp_labels: {severity: ticket, name: main-2, cause: disk}
            exp_annotations:
              summary: "main-2 is degraded (disk)."
              runbook_url: docs/runbooks/machine-degraded.md

  - name: a drain silences its machines, and alerts if it is stuck
    interval: 1m
    input_series:
      - {series: 'parley_control_drained{name="main-2"}', values: '1x20'}
      - {series: 'parley_control_machine_up{machine="main-2"}', values: '0x20'}
      - {series: 'parley_control_verdict{name="main-2", state="degraded", cause="disk"}', values: '1x20'}
      - {series: 'parley_control_drain_stuck{kind="zone", target="main/a"}', values: '1x20'}
      - {series: 'parley_control_drain_stuck{kind="cell", target="eu-1"}', values: '1x5 0x14'}
    alert_rule_test:
      - {eval_time: 18m, alertname: ParleyMachineDown}
      - {eval_time: 18m, alertname: ParleyMachineDegraded}
      - eval_time: 18m
        alertname: ParleyDrainStuck
        exp_alerts:
          - exp_labels: {severity: ticket, kind: zone, target: main/a}
            exp_annotations:
              summary: "The drain of zone main/a cannot progress."
              runbook_url: docs/runbooks/drain-stuck.md

  - name: only the witness is running
    interval: 1m
    input_series:
      - {series: 'up{job="parley-serve", instance="a", region="main", cell="main-1"}', values: '0x10'}
      - {series: 'up{job="parley-serve", instance="b", region="main", cell="main-2"}', values: '1x4 0x5'}
      - {series: 'up{job="parley-serve", instance="c", region="main"}', values: '1x10'}
    alert_rule_test:
      - {eval_time: 4m, alertname: ParleyCannotConnect}
      - eval_time: 7m
        alertname: ParleyCannotConnect
        exp_alerts:
          - exp_labels: {severity: page, region: main}
            exp_annotations:
              summary: "Users in region main cannot connect or are not receiving messages."
              runbook_url: docs/runbooks/cannot-connect.md

  - name: engines lose data or reject appends
    interval: 1m
    input_series:
      - {series: 'parley_store_complete{cell="eu-1", store="journal"}', values: '0x30'}
      - {series: 'parley_store_complete{cell="us-1", store="journal"}', values: '1x20 0x9'}
      - {series: 'parley_store_unrecoverable_losses_total{cell="eu-1", store="read_state"}', values: '0x10 1x90'}
      - {series: 'parley_store_unrecoverable_losses_total{cell="eu-2", store="read_state"}', values: '_x10 1x90'}
      - {series: 'parley_store_unrecoverable_losses_total{cell="us-1", store="read_state"}', values: '0x100'}
      - {series: 'parley_kafka_append_failures_total{cell="eu-1", log="readstate"}', values: '0+10x30'}
      - {series: 'parley_kafka_append_seconds_count{cell="eu-1", log="readstate"}', values: '0+10x30'}
      - {series: 'parley_kafka_append_failures_total{cell="us-1", log="readstate"}', values: '0+1x30'}
      - {series: 'parley_kafka_append_seconds_count{cell="us-1", log="readstate"}', values: '0+1000x30'}
    promql_expr_test:
      - expr: sum by (alertname, cell) (ALERTS{alertstate="firing", cell!=""})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="ParleyStoreIncomplete", cell="eu-1"}', value: 1}
          - {labels: '{alertname="ParleyStoreDataLost", cell="eu-1"}', value: 1}
          - {labels: '{alertname="ParleyStoreDataLost", cell="eu-2"}', value: 1}
          - {labels: '{alertname="ParleyKafkaAppendsFail", cell="eu-1"}', value: 1}
      - expr: ALERTS{alertname="ParleyStoreDataLost"}
        eval_time: 90m
        exp_samples: []

  - name: the event log fails
    interval: 1m
    input_series:
      - {series: 'parley_kafka_append_failures_total{cell="eu-1", log="changes", kind="internal"}', values: '0+5x30'}
      - {series: 'parley_worker_handled_total{cell="eu-2", group="search"}', values: '0x30'}
      - {series: 'parley_kafka_append_failures_total{cell="eu-3", log="changes", kind="unavailable"}', values: '0x16 9x14'}
      - {series: 'parley_worker_handled_total{cell="eu-3", group="search"}', values: '0x30'}
      - {series: 'parley_worker_lag_events{cell="eu-3", group="search"}', values: '0x30'}
    promql_expr_test:
      - expr: sum by (cell) (ALERTS{alertname="ParleyEventLogFails", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{cell="eu-1"}', value: 1}
          - {labels: '{cell="eu-2"}', value: 1}

  - name: repeated LDAP failures alert, and a single one does not
    interval: 1m
    input_series:
      - series: 'parley_ldap_syncs_total{cell="eu-1", outcome="needs_confirmation"}'
        values: "0x4 1x14 2x14 3x14"
      - series: 'parley_ldap_syncs_total{cell="eu-2", outcome="failed"}'
        values: "0x4 1x44"
      - series: 'parley_ldap_syncs_total{cell="eu-2", outcome="succeeded"}'
        values: "0+1x49"
    alert_rule_test:
      - eval_time: 35m
        alertname: ParleyLDAPSyncFails
        exp_alerts:
          - exp_labels: {severity: ticket, cell: eu-1}
            exp_annotations:
              summary: "An LDAP synchronization in cell eu-1 keeps failing, so disabled users stay signed in."
              runbook_url: docs/runbooks/ldap-sync-fails.md
