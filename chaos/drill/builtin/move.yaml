name: move
description: a busy workspace repeatedly moves to another region and back
load:
  cells: [eu-1]
  users: 24
  channels: 12
  posts_per_second: 50
  control_cell: us-1
steady_state:
  for: 3s
faults:
  - do: move
    repeat: 10
budgets:
  pause_p99: 500ms
  pause_max: 1s
