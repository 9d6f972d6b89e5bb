# A Parley drill. Check it with `parley chaos validate FILE`, and preview it with
# `parley chaos run FILE --dry-run`. Only name and faults are required.
name: move-and-elect
description: A busy workspace moves while the control plane changes its leader.

# Joined machines inject faults themselves, if they have allow_faults. For separate processes and for rollback,
# the runner signals only the local processes whose config file is under this directory.
# config_dir: /etc/parley

# The drill creates one canary workspace in each cell under test, and deletes it afterwards.
load:
  # cells: [eu-1]        # default: every active cell
  users: 12              # per canary
  channels: 4
  posts_per_second: 20   # over all canaries
  standby: none          # none, auto or a cell
  # control_cell: us-1   # users in this cell must notice nothing

# Checked before the first fault and after the recovery. The cluster must also be healthy.
steady_state:
  for: 5s
  max_latency: 2s        # of every post
  # commands: [[./no-alerts.sh]]   # each must exit with 0

# A fault starts at its offset `at`, or else when the previous one has been reverted and
# the canaries' standbys are ready. It lasts for `for`, and is then reverted.
faults:
  - do: move             # moves each canary to another cell; or set `to` or `to_region`
    for: 3s

  - do: transfer_leader
    for: 3s

  # A target selects nodes by role (machine, cell, edge, control, etcd), name, cell, region, zone, leader,
  # owner_of or standby_of. It hits one node, or a whole zone, unless `count` is a number or `all`.
  # - do: kill           # or terminate, pause, rollback, drain, failover
  #   target: {owner_of: canary}
  #   for: 10s

  # - do: partition      # or slow_disk, starved_cpu, packet_loss, delay; only on joined machines
  #   target: {zone: b}
  #   for: 30s

  # Your own fault. Each command is a list of arguments, and no shell interprets it.
  # {name}, {role}, {cell} and {region} stand for the target.
  # - do: command
  #   at: 5s
  #   target: {role: edge, region: eu}
  #   inject: [ssh, "{name}", sudo, systemctl, stop, parley-edge]
  #   verify: [./is-stopped.sh, "{name}"]   # exits with 0 only while the fault is in effect
  #   revert: [ssh, "{name}", sudo, systemctl, start, parley-edge]   # may run more than once
  #   for: 20s

# Any of these reverts all faults and ends the drill.
abort:
  pause: 1m                  # a canary user has waited this long for a post
  unserved_workspaces: 0     # more real workspaces than this are unserved
  # failed_posts: 100
  # commands: [[./no-alerts.sh]]   # one of them fails

# Exceeding a budget fails the drill. Losing, duplicating or reordering a message always fails it.
budgets:
  pause_p99: 2s              # of each user's longest wait for an ack or a delivery
  pause_max: 5s
  failed_posts: 0
  closed_sockets: 0
  # connect: 5s              # time for a new client to connect and read
  # control_plane_outage: 5s

# How long the cluster may take to become healthy after the last revert.
recovery_timeout: 3m
