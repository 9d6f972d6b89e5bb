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
}

# Generate the bootstrap operator token in a file, so that it is never stored in the state.
resource "terraform_data" "token" {
  input = "${local.dir}/operator-token"

  provisioner "local-exec" {
    command     = "umask 077; mkdir -p \"$(dirname \"$FILE\")\"; [ -s \"$FILE\" ] || echo \"pot_$(od -An -N24 -tx1 /dev/urandom | tr -d ' \\n')\" > \"$FILE\""
    environment = { FILE = self.output }
  }
}

module "node" {
  source   = "../../process/local"
  for_each = var.nodes
  role     = "control"
  issue    = "--role control --name ${each.key}"
  host     = var.address
  ca       = var.ca
  dir      = "${local.dir}/${each.key}"
  parley   = var.parley
  ready    = "\"msg\":\"ready\""
  config = yamlencode({
    id                   = each.key
    dir                  = "${local.dir}/${each.key}/data"
    cert_dir             = "${local.dir}/${each.key}/certs"
    raft_addr            = "${var.address}:${each.value.raft}"
    api_addr             = "${var.address}:${each.value.api}"
    admin                = "127.0.0.1:${each.value.admin}"
    peers                = local.peers
    bootstrap_token_file = terraform_data.token.output
  })
}
