# Deploys a control plane on Kubernetes. Apply it in a separate root module: it does not use the
# parley provider, which needs a running control plane.

terraform {
  required_version = ">= 1.11"
}

locals {
  domain = coalesce(var.domain, "${var.namespace}.svc")
  ports  = [{ name = "raft", port = 8402, protocol = "TCP" }, { name = "api", port = 8403, protocol = "TCP" }]
  peers  = [for n in sort(var.nodes) : { id = n, raft_addr = "${n}.${local.domain}:8402", api_url = "https://${n}.${local.domain}:8403" }]
  # Unset options are omitted, because older releases reject their keys.
  options = { for name in var.nodes : name => {
    for key, value in { site = lookup(var.sites, name, null), failover_after = var.failover_after, manual_failover = var.manual_failover } : key => value if value != null
  } }
}

# Generate the bootstrap operator token in a file, so that it is never stored in the state.
resource "terraform_data" "token" {
  input = "${abspath(var.dir)}/operator-token"

  provisioner "local-exec" {
    command     = "umask 077; mkdir -p \"$(dirname \"$FILE\")\"; [ -s \"$FILE\" ] || echo \"pot_$(od -An -N24 -tx1 /dev/urandom | tr -d ' \\n')\" > \"$FILE\""
    environment = { FILE = self.output }
  }
}

module "node" {
  source     = "../../process/kubernetes"
  for_each   = var.nodes
  name       = each.key
  group      = "controlplane"
  role       = "control"
  ports      = local.ports
  issue      = "--role control --name ${each.key}"
  host       = "${each.key}.${local.domain}"
  ca         = var.ca
  dir        = "${var.dir}/${each.key}"
  parley     = var.parley
  image      = var.image
  namespace  = var.namespace
  context    = var.context
  storage    = var.storage
  requests   = var.requests
  zone       = lookup(var.zones, each.key, null)
  standalone = false
  config = yamlencode(merge(local.options[each.key], {
    id                   = each.key
    dir                  = "/var/lib/parley/control"
    cert_dir             = "/etc/parley-certs"
    raft_addr            = "${each.key}.${local.domain}:8402"
    api_addr             = "0.0.0.0:8403"
    admin                = "127.0.0.1:9400"
    peers                = local.peers
    bootstrap_token_file = "/etc/parley-certs/operator-token"
  }))
}

module "nodes" {
  source          = "../../group/kubernetes"
  name            = "controlplane"
  role            = "control"
  members         = [for n in module.node : n.member]
  environment     = { DOMAIN = local.domain, CONTROL_URLS = join(",", local.peers[*].api_url) }
  token_file      = terraform_data.token.output
  ca              = var.ca
  parley          = var.parley
  namespace       = var.namespace
  context         = var.context
  rollout_timeout = var.rollout_timeout
}
