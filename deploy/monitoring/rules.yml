# Parley alerts. Severity `page` means that users are affected now; `ticket` means that they may be
# later. `make monitoring` validates and tests this file. Each runbook_url is a repository path.
groups:
  - name: parley-pauses
    # parley_workspace_pause_seconds covers the last five minutes, so sample it once per window.
    interval: 5m
    rules:
      # Several edges and control nodes may report the same pause; count it once.
      - record: parley:workspace_pause_seconds:5m
        expr: max by (workspace, cause) (parley_workspace_pause_seconds)
      - record: parley:workspace_pause_seconds:30d
        expr: sum by (workspace, cause) (sum_over_time(parley:workspace_pause_seconds:5m[30d]))
      - alert: ParleyPauseOverBudget
        expr: sum by (workspace) (parley:workspace_pause_seconds:30d) > 259 # 0.01 % of 30 days
        labels: {severity: ticket}
        annotations:
          summary: "Workspace {{ $labels.workspace }} was paused for {{ $value | humanizeDuration }} in the last 30 days, exceeding its budget of 4.3 minutes."
          runbook_url: docs/runbooks/pause-over-budget.md

  - name: parley-people
    rules:
      - alert: ParleyCannotConnect
        # Edges close connections that have had no gateway for a minute. max_over_time bridges the
        # dip in the gauge until the clients reconnect. Any machine of a `parley serve` cluster serves all
        # regions, except a witness, which has no cell label.
        expr: |
          sum by (region) (max_over_time(parley_edge_homeless_sockets[45s])) > 0.001 * sum by (region) (parley_edge_sockets)
          or sum by (region) (up{job="parley-edge"}) == 0
          or (sum by (region) (up{job="parley-serve", cell!=""}) and on () sum(up{job="parley-serve", cell!=""}) == 0)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Users in region {{ $labels.region }} cannot connect or are not receiving messages."
          runbook_url: docs/runbooks/cannot-connect.md
      - alert: ParleyRequestsFail
        expr: |
          sum by (region) (rate(parley_edge_requests_total{code=~"5.."}[5m]))
            > 0.01 * sum by (region) (rate(parley_edge_requests_total[5m]))
          or sum(rate(parley_edge_refused_total{kind=~"unavailable|unknown|internal|full"}[5m]))
            > 0.01 * sum(rate(parley_gateway_posts_total[5m]))
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "More than 1% of posts or HTTP requests are failing. Users see errors and must retry."
          runbook_url: docs/runbooks/requests-fail.md
      - alert: ParleyPostsSlow
        expr: histogram_quantile(0.99, sum by (cell, le) (rate(parley_channel_commit_seconds_bucket[5m]))) > 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "The p99 commit latency in cell {{ $labels.cell }} is {{ $value | humanizeDuration }}. Message delivery is delayed."
          runbook_url: docs/runbooks/posts-slow.md
      - alert: ParleyCellOverloaded
        # The series for workspace="other" adds up the throttled time of many workspaces.
        expr: |
          max by (cell) (rate(parley_workspace_throttled_seconds_total{workspace!="other"}[5m])) > 0.5
          or sum by (cell) (rate(parley_admission_requests_total{outcome="shed"}[5m]))
            > 0.05 * sum by (cell) (rate(parley_admission_requests_total[5m]))
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Cell {{ $labels.cell }} keeps throttling or refusing requests because it is overloaded."
          runbook_url: docs/runbooks/cell-overloaded.md
      - alert: ParleyCellSilent
        # Ignore cells without workspaces, which may be registered but not yet started.
        expr: max by (cell) (parley_control_cell_silent) == 1 unless max by (cell) (parley_control_cell_workspaces) == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "Cell {{ $labels.cell }} has stopped reporting. If it is down, its users cannot read or post."
          runbook_url: docs/runbooks/cell-silent.md
      - alert: ParleyCellLost
        # The second metric comes from the cell, so the alert also fires while the control plane is down.
        expr: max by (cell) (parley_control_cell_lost) == 1 or max by (cell) (parley_cell_store_fault) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Cell {{ $labels.cell }} is running without its data and refuses to serve."
          runbook_url: docs/runbooks/cell-lost.md
      - alert: ParleyWorkspacesUnserved
        expr: |
          max by (cell) (parley_control_cell_unserved_workspaces) > 0
          unless max by (cell) (parley_control_cell_lost) == 1
          unless max by (cell) (parley_control_cell_silent) == 1
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "Cell {{ $labels.cell }} is running but does not hold {{ $value }} of its workspaces."
          runbook_url: docs/runbooks/workspaces-unserved.md
      - alert: ParleyNotificationBacklog
        # The size threshold keeps one user's unreachable push endpoint from paging the operator.
        expr: |
          (max by (cell, provider) (parley_notifications_backlog_age_seconds) > 300
            and sum by (cell, provider) (parley_notifications_backlog) > 100)
          or max by (cell, provider) (parley_notifications_backlog_age_seconds{provider="planner"}) > 300
          or max by (cell) (parley_worker_lag_events{group="notifications"}) > 10000
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "Cell {{ $labels.cell }} has a notification backlog. Users who are away learn of mentions late."
          runbook_url: docs/runbooks/notification-backlog.md
      - alert: ParleyNotificationsFail
        # A provider that rejects every attempt causes no backlog.
        expr: |
          sum by (cell, provider) (increase(parley_notifications_deliveries_total{outcome=~"failed|retried|dropped"}[30m])) > 10
            > sum by (cell, provider) (increase(parley_notifications_deliveries_total{outcome="sent"}[30m]))
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "More than half of the {{ $labels.provider }} deliveries of cell {{ $labels.cell }} are failing."
          runbook_url: docs/runbooks/notifications-fail.md
      - alert: ParleyFileStorageFails
        expr: sum by (cell) (increase(parley_files_store_errors_total[5m])) > 3
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "The file storage of cell {{ $labels.cell }} is failing. Users cannot upload or download files."
          runbook_url: docs/runbooks/file-storage-fails.md

  - name: parley-control
    rules:
      - alert: ParleyNoLeader
        expr: (sum(parley_control_is_leader) or vector(0)) < 1
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "The control plane has no leader. Chat continues, but workspaces in cutover are unavailable and tokens cannot be issued."
          runbook_url: docs/runbooks/no-leader.md
      - alert: ParleyControlBehind
        # The node has not applied entries that were committed five minutes ago.
        expr: parley_control_applied_index < on () group_left () max(parley_control_commit_index offset 5m)
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Control node {{ $labels.instance }} is lagging. Users are not affected, but another node failure may cause loss of quorum."
          runbook_url: docs/runbooks/control-behind.md
      - alert: ParleyClusterMismatch
        expr: parley_registry_cluster_mismatch == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} ignores its region's etcd, which belongs to another cluster."
          runbook_url: docs/runbooks/cluster-mismatch.md
      - alert: ParleyEtcdSplit
        expr: parley_registry_etcd_split == 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "The etcd endpoints of {{ $labels.instance }} reach more than one etcd cluster."
          runbook_url: docs/runbooks/etcd-split.md
      - alert: ParleyReconciliationPending
        expr: max(parley_control_reconciling) == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "The control plane is still reconciling with the cells. Workspaces cannot be created, moved or deleted."
          runbook_url: docs/runbooks/reconciliation-pending.md
      - alert: ParleySnapshotStale
        expr: time() - parley_control_snapshot_last_success_timestamp_seconds > 3 * parley_control_snapshot_interval_seconds
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Control node {{ $labels.instance }} has not written a scheduled snapshot for three intervals."
          runbook_url: docs/runbooks/snapshot-stale.md
      - alert: ParleyMoveStuck
        expr: max by (phase) (parley_control_move_phase_seconds{phase=~"switching|committed"}) > 30
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "A move is stuck in cutover. The workspace may be unavailable."
          runbook_url: docs/runbooks/move-stuck.md
      - alert: ParleyMoveStuck
        expr: max by (phase) (parley_control_move_phase_seconds{phase=~"copying|aborted"}) > 6 * 3600
        labels: {severity: ticket}
        annotations:
          summary: "A move has been in phase {{ $labels.phase }} for {{ $value | humanizeDuration }}. The source cell still serves the workspace and cannot finish draining."
          runbook_url: docs/runbooks/move-stuck.md
      - alert: ParleyMoveStayed
        expr: sum(increase(parley_control_moves_total{outcome="stayed"}[1h])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "A move was aborted and the workspace remains in its source cell. Writes may have paused for a few seconds."
          runbook_url: docs/runbooks/move-aborted.md
      - alert: ParleyRebalancingFails
        # The control plane reports only failures that have lasted.
        expr: max(parley_control_rebalance_failing_cells) > 0
        labels: {severity: ticket}
        annotations:
          summary: "A cell stays overloaded, because automatic moves out of it keep failing."
          runbook_url: docs/runbooks/rebalancing-fails.md

  - name: parley-protection
    rules:
      - alert: ParleyMachineDown
        # The delay allows for a reboot.
        expr: |
          max by (machine) (parley_control_machine_up) == 0
          unless on (machine) label_replace(parley_control_drained == 1, "machine", "$1", "name", "(.*)")
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Machine {{ $labels.machine }} does not respond. Another failure may cause an outage."
          runbook_url: docs/runbooks/machine-down.md
      - alert: ParleyMachineDegraded
        expr: max by (name, cause) (parley_control_verdict{state="degraded"}) == 1 unless on (name) parley_control_drained == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.name }} is degraded ({{ $labels.cause }})."
          runbook_url: docs/runbooks/machine-degraded.md
      - alert: ParleyDrainStuck
        expr: max by (kind, target) (parley_control_drain_stuck) == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The drain of {{ $labels.kind }} {{ $labels.target }} cannot progress."
          runbook_url: docs/runbooks/drain-stuck.md
      - alert: ParleyStandbyNotReady
        expr: max(parley_control_standby_not_ready_seconds) > 900
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "A workspace has had no ready standby for {{ $value | humanizeDuration }}. It cannot fail over automatically."
          runbook_url: docs/runbooks/standby-not-ready.md
      - alert: ParleyReplicationSlow
        expr: |
          max by (cell, partner) (parley_control_replication_lag_seconds) > 0.5
          unless max by (cell, partner) (parley_control_replication_failing_seconds) > 30
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Cell {{ $labels.partner }} takes {{ $value | humanizeDuration }} to confirm changes from cell {{ $labels.cell }}. Writes with a standby there wait that long."
          runbook_url: docs/runbooks/replication-slow.md
      - alert: ParleyReplicationFails
        expr: max by (cell, partner) (parley_control_replication_failing_seconds) > 30
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "Heartbeats from cell {{ $labels.cell }} to cell {{ $labels.partner }} are failing. Standbys between them are out of date."
          runbook_url: docs/runbooks/replication-fails.md
      - alert: ParleyFailedOver
        expr: sum(increase(parley_control_failovers_total{kind="automatic"}[1h])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "Workspaces failed over automatically in the last hour. They are unprotected until their new standbys are ready."
          runbook_url: docs/runbooks/failed-over.md
      - alert: ParleyRolledBack
        expr: sum(increase(parley_control_rollbacks_total[1h])) > 0
        labels: {severity: page}
        annotations:
          summary: "A cell returned with older data in the last hour. Its workspaces without a ready standby are locked if they may have lost changes."
          runbook_url: docs/runbooks/rolled-back.md
      - alert: ParleyDataDamaged
        expr: max(parley_control_integrity_findings) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Stored data is damaged, or two copies of a workspace differ, and the cluster has not repaired it."
          runbook_url: docs/runbooks/data-damaged.md
      - alert: ParleyQuorumAtRisk
        # Without standbys, nothing would fail over even with a quorum.
        expr: |
          max by (region) (parley_control_quorum_at_risk) == 1
          and on () sum(parley_control_standby_workspaces{status!="none"}) > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "Losing region {{ $labels.region }} would also lose the control plane's quorum, so its workspaces would not fail over."
          runbook_url: docs/runbooks/quorum-at-risk.md
      - alert: ParleyCopyRetained
        expr: max by (cell) (max_over_time(parley_control_retained_copies[5m])) > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "Cell {{ $labels.cell }} retains a copy from before a forced failover or a restore. It may have the only record of some messages."
          runbook_url: docs/runbooks/copy-retained.md
      - alert: ParleyBackupStale
        # Raise the threshold if backup.interval exceeds 30 minutes.
        expr: max by (cell) (parley_backup_lag_seconds) > 3600
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Cell {{ $labels.cell }} has changes from {{ $value | humanizeDuration }} ago that are not backed up."
          runbook_url: docs/runbooks/backup-stale.md
      - alert: ParleyBackupFails
        expr: max by (cell) (parley_backup_failing_workspaces) > 0 or max by (cell) (parley_backup_lost_chunks) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Backups of cell {{ $labels.cell }} are failing or incomplete."
          runbook_url: docs/runbooks/backup-fails.md
      - alert: ParleyLDAPSyncFails
        # At the default interval of 15 minutes, this takes two failures in a row.
        expr: sum by (cell) (increase(parley_ldap_syncs_total{outcome!="succeeded"}[20m])) > 0
        for: 25m
        labels: {severity: ticket}
        annotations:
          summary: "An LDAP synchronization in cell {{ $labels.cell }} keeps failing, so disabled users stay signed in."
          runbook_url: docs/runbooks/ldap-sync-fails.md
      - alert: ParleyEdgeRelaying
        # The gauge also counts dead gateways that the edge is still trying to reach.
        expr: max by (region) (parley_edge_relayed_gateways) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Edges in region {{ $labels.region }} cannot reach some gateways directly, and are relaying or trying to relay through another region."
          runbook_url: docs/runbooks/edge-relaying.md

  - name: parley-upkeep
    rules:
      - alert: ParleyIndexBehind
        expr: |
          max by (cell, group) (parley_worker_lag_events{group!="notifications"}) > 10000
          or max by (cell) (parley_channel_lag_changes) > 10000
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Cell {{ $labels.cell }} has an indexing backlog of {{ $value }} changes. Search results and mentions are delayed."
          runbook_url: docs/runbooks/index-behind.md
      - alert: ParleyDiskNearlyFull
        expr: parley_disk_free_bytes < 0.1 * parley_disk_size_bytes
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B free. Writes will be rejected when it is full."
          runbook_url: docs/runbooks/disk-nearly-full.md
      - alert: ParleyCertificateEnds
        expr: parley_certificate_end_timestamp_seconds - time() < 14 * 86400
        labels: {severity: ticket}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}. New connections will fail after that."
          runbook_url: docs/runbooks/certificate-expiring.md
      - alert: ParleyEngineAway
        expr: min by (cell, engine) (parley_engine_up) == 0
        for: 3m
        labels: {severity: ticket}
        annotations:
          summary: "At least one {{ $labels.engine }} server of cell {{ $labels.cell }} is unavailable or misconfigured. Another failure may affect users."
          runbook_url: docs/runbooks/engine-unavailable.md
      - alert: ParleyStoreIncomplete
        expr: min by (cell, store) (parley_store_complete) == 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Store {{ $labels.store }} of cell {{ $labels.cell }} is unreachable or being refilled. Do not restart or replace another engine."
          runbook_url: docs/runbooks/store-incomplete.md
      - alert: ParleyStoreDataLost
        # The second term covers a loss that a starting process counts before its first scrape.
        expr: |
          sum by (cell, store) (
            increase(parley_store_unrecoverable_losses_total[1h]) > 0
            or (parley_store_unrecoverable_losses_total > 0 unless last_over_time(parley_store_unrecoverable_losses_total[1h] offset 1h))
          )
        labels: {severity: page}
        annotations:
          summary: "Store {{ $labels.store }} of cell {{ $labels.cell }} lost data that the cell cannot refill."
          runbook_url: docs/runbooks/store-data-lost.md
      - alert: ParleyKafkaAppendsFail
        expr: |
          sum by (cell, instance, log) (rate(parley_kafka_append_failures_total[5m]))
          / sum by (cell, instance, log) (rate(parley_kafka_append_seconds_count[5m])) > 0.1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the appends from {{ $labels.instance }} to the {{ $labels.log }} topic of cell {{ $labels.cell }} fail."
          runbook_url: docs/runbooks/kafka-appends-fail.md
      - alert: ParleyEventLogFails
        # A worker omits its lag while it has no partitions or no verified position.
        expr: |
          sum by (cell) (rate(parley_kafka_append_failures_total{log="changes"}[5m])) > 0
          or count by (cell, group) (parley_worker_handled_total unless parley_worker_lag_events)
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "Cell {{ $labels.cell }} cannot write or consume its event log. Mentions, notifications and search are delayed."
          runbook_url: docs/runbooks/event-log-fails.md
      - alert: ParleyRegistryFull
        expr: max by (region) (parley_control_etcd_full) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "etcd in region {{ $labels.region }} has reached its storage quota. Processes cannot register, and new or moved workspaces are unreachable."
          runbook_url: docs/runbooks/registry-full.md
      - alert: ParleyProcessDown
        expr: up{job=~"parley-.*"} == 0
        for: 3m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} ({{ $labels.job }}) is not responding. Redundancy is reduced; a single-process cell is down, and only its workspaces with a standby fail over."
          runbook_url: docs/runbooks/process-down.md
