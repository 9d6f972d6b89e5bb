name: raft-leader-kill
description: the Raft leader is killed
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
    target: {leader: true}
    for: 5s
budgets:
  pause_p99: 2s
  pause_max: 2s
  control_plane_outage: 3s
