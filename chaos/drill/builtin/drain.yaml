name: drain
description: all workspaces of a cell move to another region concurrently, then move back
load:
  cells: [eu-1]
  users: 24
  channels: 12
  posts_per_second: 50
  control_cell: us-1
steady_state:
  for: 3s
faults:
  - do: drain
    target: {cell: eu-1}
    to_region: us
    timeout: 5m
  - do: move
    to: eu-1
budgets:
  pause_p99: 500ms
  pause_max: 1s
