name: primary-rollback
description: the primary cell is killed and restarts at once on an earlier copy of its data; a new standby is seeded and promoted
load:
  cells: [eu-1]
  users: 24
  channels: 12
  posts_per_second: 50
  standby: us-1
  control_cell: ap-1
steady_state:
  for: 3s
faults:
  - do: rollback
    target: {owner_of: canary}
    for: 5s
  # The checker reads the final history from the rolled-back cell's new copy.
  - do: wait_for_standbys
    for: 3s
  - do: failover
budgets:
  pause_p99: 30s
  pause_max: 30s
