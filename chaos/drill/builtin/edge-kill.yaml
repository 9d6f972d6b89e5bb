name: edge-kill
description: an edge is killed
load:
  cells: [eu-1]
  users: 24
  channels: 12
  posts_per_second: 50
  control_cell: us-1
steady_state:
  for: 3s
faults:
  - do: kill
    target: {role: edge, region: eu}
    for: 6s
budgets:
  pause_p99: 3s
  pause_max: 8s
