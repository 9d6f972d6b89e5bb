# Runs a region on the local machine: starts etcd, registers the region, then starts an edge.
# Destroy reverses the order. Remove the region's cells and workspaces first.

terraform {
  required_version = ">= 1.11"
  required_providers {
    parley = {
      source  = "parley.internal/parley/parley"
      version = ">= 0.4.0"
    }
  }
}

locals {
  dir    = abspath(var.dir)
  client = "${var.address}:${var.ports.etcd}"
  peer   = "${var.address}:${var.ports.etcd_peer}"
  url    = "http://${var.address}:${var.ports.edge}"
  relay  = var.ports.relay == null ? {} : { relay_addr = "${var.address}:${var.ports.relay}" }
  member = "etcd-${var.name}"
  # The first member is always present. The others join and leave through etcd-members.sh.
  others = { for name, ports in var.etcd_members : "${local.member}-${name}" => {
    dir = "${local.dir}/etcd-members/${local.member}-${name}", client = "${var.address}:${ports.etcd}", peer = "${var.address}:${ports.etcd_peer}"
  } }
  members = merge(local.others, { (local.member) = { dir = "${local.dir}/etcd", client = local.client, peer = local.peer } })
  tls = { for name, m in local.members : name => {
    cert-file        = "${m.dir}/certs/cert.pem"
    key-file         = "${m.dir}/certs/key.pem"
    trusted-ca-file  = "${m.dir}/certs/ca.pem"
    client-cert-auth = true
  } }
  etcd_config = { for name, m in local.members : name => {
    name                        = name
    data-dir                    = "${m.dir}/data"
    listen-client-urls          = "https://${m.client}"
    advertise-client-urls       = "https://${m.client}"
    listen-peer-urls            = "https://${m.peer}"
    initial-advertise-peer-urls = "https://${m.peer}"
    client-transport-security   = local.tls[name]
    peer-transport-security     = local.tls[name]
    auto-compaction-mode        = "periodic"
    auto-compaction-retention   = "10m"
    grpc-keepalive-min-time     = 1000000000 # 1 s; Parley sends keepalive pings every few seconds
  } }
  members_env = merge(
    { PARLEY = var.parley, ETCD = var.etcd, REGION = var.name, HOST = var.address, CA = abspath(var.ca), MEMBERS_DIR = "${local.dir}/etcd-members" },
    var.control == null ? {} : {
      PARLEY_CONTROL = join(",", var.control.endpoints), PARLEY_TOKEN = "@${abspath(var.control.token_file)}", PARLEY_CA = "${local.dir}/etcd/certs/ca.pem"
    },
  )
  members_wanted = join("\n", [for name, m in local.others : "${name} https://${m.peer} ${jsonencode(local.etcd_config[name])}"])
}

module "etcd" {
  source = "../../process/local"
  role   = "etcd"
  issue  = "--role etcd --name ${local.member} --region ${var.name}"
  host   = var.address
  ca     = var.ca
  dir    = "${local.dir}/etcd"
  parley = var.parley
  etcd   = var.etcd
  # One of several members cannot serve clients until the others have started.
  ready  = length(local.others) == 0 ? "ready to serve client requests" : "serving peer traffic"
  config = yamlencode(merge(local.etcd_config[local.member], { initial-cluster = "${local.member}=https://${local.peer}" }))
}

resource "parley_region" "this" {
  id             = var.name
  etcd_endpoints = [for m in local.members : m.client]
  depends_on     = [module.etcd]
}

# Shrinks etcd to its first member when etcd_members becomes empty or the region is destroyed.
resource "terraform_data" "etcd_shrink" {
  count      = length(local.others) > 0 ? 1 : 0
  input      = local.members_env
  depends_on = [parley_region.this]

  provisioner "local-exec" {
    when        = destroy
    command     = "sh ${path.module}/etcd-members.sh"
    environment = merge(self.output, { MEMBERS = "" })
  }
}

# Terraform would create separate resources in parallel, so one script changes all members in turn.
resource "terraform_data" "etcd_members" {
  count            = length(local.others) > 0 ? 1 : 0
  triggers_replace = [local.members_wanted, var.etcd]
  depends_on       = [terraform_data.etcd_shrink]

  provisioner "local-exec" {
    command     = "sh ${path.module}/etcd-members.sh"
    environment = merge(local.members_env, { MEMBERS = local.members_wanted })
  }
}

# The edge and the cells are configured with the first member and learn the others from etcd, so a
# membership change does not restart them.
module "edge" {
  source = "../../process/local"
  role   = "edge"
  issue  = "--role edge --name ${var.name}-edge-1 --region ${var.name}"
  host   = var.address
  ca     = var.ca
  dir    = "${local.dir}/edge"
  parley = var.parley
  ready  = "\"msg\":\"ready\""
  config = yamlencode(merge(local.relay, var.zone == null ? {} : { zone = var.zone }, {
    id           = "${var.name}-edge-1"
    region       = parley_region.this.id
    dir          = "${local.dir}/edge/data"
    cert_dir     = "${local.dir}/edge/certs"
    etcd         = [local.client]
    admin        = "127.0.0.1:${var.ports.admin}"
    listen       = "${var.address}:${var.ports.edge}"
    url          = local.url
    plain_http   = true
    drain_spread = "1s"
    drain_max    = "10s"
  }))

  depends_on = [terraform_data.etcd_members]
}
