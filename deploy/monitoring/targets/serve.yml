# Machines that run `parley serve`. `cell` is the machine's name in `parley node list`, which is main-1
# on a single machine. A witness has no `cell` label. If you run no separate roles, delete the other
# files in this directory.
#
# - targets: ["10.0.0.1:9431"]
#   labels: {region: main, cell: main-1}
# - targets: ["10.0.0.2:9431"]
#   labels: {region: main, cell: main-2}
# - targets: ["10.0.0.3:9431"]
#   labels: {region: main}
