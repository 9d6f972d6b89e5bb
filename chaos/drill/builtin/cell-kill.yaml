name: cell-kill
description: a whole cell is killed and restarted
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
    target: {owner_of: canary}
budgets:
  pause_p99: 15s
  pause_max: 30s
