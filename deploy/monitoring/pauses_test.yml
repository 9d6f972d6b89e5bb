# Tests for the pause budget. They need a separate file because promtool evaluates all groups at one
# interval, and this group depends on its five-minute interval.
rule_files: [rules.yml]
evaluation_interval: 5m

tests:
  - name: a pause reported by several processes counts once, and causes are summed separately
    interval: 1m
    input_series:
      # A 20 s move pause, reported by two control nodes and an edge.
      - {series: 'parley_workspace_pause_seconds{workspace="W1", cause="move", instance="control-1"}', values: '_x11 20x4 stale'}
      - {series: 'parley_workspace_pause_seconds{workspace="W1", cause="move", instance="control-2"}', values: '_x11 20x4 stale'}
      - {series: 'parley_workspace_pause_seconds{workspace="W1", cause="move", instance="edge-1"}', values: '_x11 19x4 stale'}
      # Ten minutes without a gateway, and 30 s in which posts were not acknowledged.
      - {series: 'parley_workspace_pause_seconds{workspace="W2", cause="gateway", instance="edge-1"}', values: '_x11 0+60x5 300x4 240-60x3 stale'}
      - {series: 'parley_workspace_pause_seconds{workspace="W2", cause="posts", instance="edge-1"}', values: '_x21 30x4 stale'}
    promql_expr_test:
      - expr: parley:workspace_pause_seconds:30d
        eval_time: 60m
        exp_samples:
          - {labels: 'parley:workspace_pause_seconds:30d{workspace="W1", cause="move"}', value: 20}
          - {labels: 'parley:workspace_pause_seconds:30d{workspace="W2", cause="gateway"}', value: 600}
          - {labels: 'parley:workspace_pause_seconds:30d{workspace="W2", cause="posts"}', value: 30}
    alert_rule_test:
      - {eval_time: 15m, alertname: ParleyPauseOverBudget}
      - eval_time: 60m
        alertname: ParleyPauseOverBudget
        exp_alerts:
          - exp_labels: {severity: ticket, workspace: W2}
            exp_annotations:
              summary: "Workspace W2 was paused for 10m 30s in the last 30 days, exceeding its budget of 4.3 minutes."
              runbook_url: docs/runbooks/pause-over-budget.md
