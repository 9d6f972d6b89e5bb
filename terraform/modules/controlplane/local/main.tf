# Runs a control plane on the local machine. Apply it in a separate root module: it does not use the
# parley provider, which needs a running control plane.

terraform {
  required_version = ">= 1.11"
}

locals {
  dir = abspath(var.dir)
  peers = [for name, at in var.nodes : {
    id = name, raft_addr = "${var.address}:${at.raft}", api_url = "https://${var.address}:${at.api}"
  }]
  # Unset options are omitted, because older releases reject their keys.
  options = { for name in keys(var.nodes) : name => {
    for key, value in {
      site = lookup(var.sites, name, null), zone = lookup(var.zones, name, null), failover_after = var.failover_after, manual_failover = var.manual_failover
    } : key => value if value != null
  } }
  configs = { for name, at in var.nodes : name => yamlencode(merge(local.options[name], {
    id                   = name
    dir                  = "${local.dir}/${name}/data"
    cert_dir             = "${local.dir}/${name}/certs"
    raft_addr            = "${var.address}:${at.raft}"
    api_addr             = "${var.address}:${at.api}"
    admin                = "127.0.0.1:${at.admin}"
    peers                = local.peers
    bootstrap_token_file = "${local.dir}/operator-token"
  })) }

  # A node that is not running or has lost its data shows as a change in the plan. apply.sh stores
  # the text, so the plan after the repair is empty.
  down = [for name in keys(var.nodes) : name if !try(
    strcontains(file("/proc/${trimspace(file("${local.dir}/${name}/pid"))}/cmdline"), "${local.dir}/${name}/") &&
    fileexists("${local.dir}/${name}/data/log/wal-meta.db"), false
  )]
  last_start = (length(local.down) > 0
    ? "${join(", ", local.down)} not running or without data at ${plantimestamp()}"
    : try(file("${local.dir}/last-start"), "")
  )
}

# Generate the bootstrap operator token in a file, so that it is never stored in the state.
resource "terraform_data" "token" {
  input = "${local.dir}/operator-token"

  provisioner "local-exec" {
    command     = "umask 077; mkdir -p \"$(dirname \"$FILE\")\"; [ -s \"$FILE\" ] || echo \"pot_$(od -An -N24 -tx1 /dev/urandom | tr -d ' \\n')\" > \"$FILE\""
    environment = { FILE = self.output }
  }
}

# Stops all nodes on destroy. They remain members, so a later apply resumes the same cluster.
resource "terraform_data" "processes" {
  input            = local.dir
  triggers_replace = [local.dir]

  provisioner "local-exec" {
    when        = destroy
    command     = "for config in \"$ROOT\"/*/control.yaml; do DIR=$(dirname \"$config\") sh ${path.module}/../../process/local/stop.sh || exit; done"
    environment = { ROOT = self.output }
  }
}

# One resource covers all nodes, because Terraform would change separate ones concurrently, and would
# stop a node before it could be removed from the cluster.
resource "terraform_data" "nodes" {
  triggers_replace = { configs = local.configs, parley = var.parley, last_start = local.last_start, processes = terraform_data.processes.id }
  depends_on       = [terraform_data.token]

  provisioner "local-exec" {
    command = "sh ${path.module}/apply.sh"
    environment = {
      PARLEY     = var.parley, HOST = var.address, CA = abspath(var.ca), ROOT = local.dir, LAST_START = local.last_start
      TOKEN_FILE = coalesce(var.operator_token_file, terraform_data.token.output)
      NODES      = join("\n", [for p in local.peers : "${p.id} ${p.raft_addr} ${p.api_url} ${base64encode(local.configs[p.id])}"])

      # Later applies use the bootstrap token. This is not in the configs, because older releases reject the key.
      PARLEY_BOOTSTRAP_TOKEN_TTL = "0s"
    }
  }
}

# Earlier versions had one resource per node. Their processes keep running.
removed {
  from = module.node
  lifecycle {
    destroy = false
  }
}
