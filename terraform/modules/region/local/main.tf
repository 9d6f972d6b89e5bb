# Runs a region on the local machine: starts etcd, registers the region, then starts an edge.
# Destroy reverses the order. Remove the region's cells and workspaces first.

terraform {
  required_version = ">= 1.11"
  required_providers {
    parley = {
      source = "parley.internal/parley/parley"
    }
  }
}

locals {
  dir    = abspath(var.dir)
  client = "${var.address}:${var.ports.etcd}"
  peer   = "${var.address}:${var.ports.etcd_peer}"
  url    = "http://${var.address}:${var.ports.edge}"
  member = "etcd-${var.name}"
  tls = {
    cert-file        = "${local.dir}/etcd/certs/cert.pem"
    key-file         = "${local.dir}/etcd/certs/key.pem"
    trusted-ca-file  = "${local.dir}/etcd/certs/ca.pem"
    client-cert-auth = true
  }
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
  ready  = "ready to serve client requests"
  config = yamlencode({
    name                        = local.member
    data-dir                    = "${local.dir}/etcd/data"
    listen-client-urls          = "https://${local.client}"
    advertise-client-urls       = "https://${local.client}"
    listen-peer-urls            = "https://${local.peer}"
    initial-advertise-peer-urls = "https://${local.peer}"
    initial-cluster             = "${local.member}=https://${local.peer}"
    client-transport-security   = local.tls
    peer-transport-security     = local.tls
    auto-compaction-mode        = "periodic"
    auto-compaction-retention   = "10m"
    grpc-keepalive-min-time     = 1000000000 # 1 s; Parley sends keepalive pings every few seconds
  })
}

resource "parley_region" "this" {
  id             = var.name
  etcd_endpoints = [local.client]
  depends_on     = [module.etcd]
}

module "edge" {
  source = "../../process/local"
  role   = "edge"
  issue  = "--role edge --name ${var.name}-edge-1 --region ${var.name}"
  host   = var.address
  ca     = var.ca
  dir    = "${local.dir}/edge"
  parley = var.parley
  ready  = "\"msg\":\"ready\""
  config = yamlencode({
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
  })
}
