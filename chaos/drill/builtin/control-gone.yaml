name: control-gone
description: all control nodes are killed; new users log in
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
    target: {role: control, count: all}
    for: 10s
budgets:
  pause_p99: 2s
  pause_max: 2s
  connect: 2s
