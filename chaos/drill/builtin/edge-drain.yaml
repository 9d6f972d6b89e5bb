name: edge-drain
description: an edge is drained
load:
  cells: [eu-1]
  users: 24
  channels: 12
  posts_per_second: 50
  control_cell: us-1
steady_state:
  for: 3s
faults:
  - do: terminate
    target: {role: edge, region: eu}
budgets:
  pause_p99: 500ms
  pause_max: 2s
