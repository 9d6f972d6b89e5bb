# Deploys a region on Kubernetes: starts etcd, registers the region, then starts the edges.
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
  domain  = coalesce(var.domain, "${var.namespace}.svc")
  members = toset([for i in range(var.members) : "etcd-${var.name}-${i + 1}"])
  edges   = toset([for i in range(var.edges) : "${var.name}-edge-${i + 1}"])
  etcd    = [for m in sort(local.members) : "${m}.${local.domain}:2379"]
  edge_options = {
    for key, value in { proxy_protocol_from = var.proxy_protocol_from, trusted_proxies = var.trusted_proxies } : key => value if length(value) > 0
  }
  relay = {
    for name in local.edges : name => var.relay ? { relay_addr = "${name}.${local.domain}:8444", relay_listen = "0.0.0.0:8444" } : {}
  }
  tls = {
    cert-file        = "/etc/parley-certs/cert.pem"
    key-file         = "/etc/parley-certs/key.pem"
    trusted-ca-file  = "/etc/parley-certs/ca.pem"
    client-cert-auth = true
  }
  # Load balancer for client traffic, created and deleted with the first edge. The Local policy preserves
  # the clients' addresses, on which the sign-in rate limit depends.
  load_balancer = {
    apiVersion = "v1", kind = "Service", metadata = { name = "${var.name}-edges", annotations = var.service_annotations }
    spec = {
      type  = "LoadBalancer", externalTrafficPolicy = "Local", selector = { "parley/group" = "${var.name}-edges" }
      ports = [{ name = "clients", port = 443, targetPort = 8443, protocol = "TCP" }]
    }
  }
}

module "etcd" {
  source    = "../../process/kubernetes"
  for_each  = local.members
  name      = each.key
  group     = "etcd-${var.name}"
  role      = "etcd"
  ports     = [{ name = "clients", port = 2379, protocol = "TCP" }, { name = "peers", port = 2380, protocol = "TCP" }]
  issue     = "--role etcd --name ${each.key} --region ${var.name}"
  host      = "${each.key}.${local.domain}"
  ca        = var.ca
  dir       = "${var.dir}/${each.key}"
  parley    = var.parley
  image     = var.etcd_image
  namespace = var.namespace
  context   = var.context
  storage   = var.storage
  requests  = var.requests

  standalone    = false
  prepare_image = var.image
  config = yamlencode({
    name                        = each.key
    data-dir                    = "/var/lib/parley/etcd"
    listen-client-urls          = "https://0.0.0.0:2379"
    advertise-client-urls       = "https://${each.key}.${local.domain}:2379"
    listen-peer-urls            = "https://0.0.0.0:2380"
    initial-advertise-peer-urls = "https://${each.key}.${local.domain}:2380"
    initial-cluster             = join(",", [for m in sort(local.members) : "${m}=https://${m}.${local.domain}:2380"])
    initial-cluster-state       = "existing" # only the init container may create a cluster
    listen-metrics-urls         = "http://0.0.0.0:9401"
    client-transport-security   = local.tls
    peer-transport-security     = local.tls
    auto-compaction-mode        = "periodic"
    auto-compaction-retention   = "10m"
    grpc-keepalive-min-time     = 1000000000 # 1 s; Parley sends keepalive pings every few seconds
  })
}

module "etcd_members" {
  source          = "../../group/kubernetes"
  name            = "etcd-${var.name}"
  role            = "etcd"
  members         = [for m in module.etcd : m.member]
  environment     = { DOMAIN = local.domain, REGION = var.name }
  ca              = var.ca
  parley          = var.parley
  namespace       = var.namespace
  context         = var.context
  rollout_timeout = var.rollout_timeout
}

resource "parley_region" "this" {
  id             = var.name
  etcd_endpoints = local.etcd
  depends_on     = [module.etcd_members]
}

module "edge" {
  source     = "../../process/kubernetes"
  for_each   = local.edges
  name       = each.key
  group      = "${var.name}-edges"
  role       = "edge"
  ports      = concat([{ name = "clients", port = 8443, protocol = "TCP" }], var.relay ? [{ name = "relay", port = 8444, protocol = "TCP" }] : [])
  issue      = "--role edge --name ${each.key} --region ${var.name}"
  host       = "${each.key}.${local.domain}"
  ca         = var.ca
  dir        = "${var.dir}/${each.key}"
  parley     = var.parley
  image      = var.image
  namespace  = var.namespace
  context    = var.context
  storage    = var.storage
  requests   = var.requests
  tls_secret = var.tls_secret
  zone       = length(var.zones) == 0 ? null : element(var.zones, tonumber(regex("[0-9]+$", each.key)) - 1)
  standalone = false
  also       = each.key == "${var.name}-edge-1" ? [local.load_balancer] : []
  config = yamlencode(merge({
    id       = each.key
    region   = parley_region.this.id
    dir      = "/var/lib/parley/edge"
    cert_dir = "/etc/parley-certs"
    etcd     = local.etcd
    admin    = "127.0.0.1:9400"
    listen   = "0.0.0.0:8443"
    url      = var.url
  }, local.edge_options, local.relay[each.key], var.tls_secret == "" ? { plain_http = true } : {}, var.tls_secret == "" ? {} : { public_cert_dir = "/etc/parley-public" }))
}

module "edges" {
  source          = "../../group/kubernetes"
  name            = "${var.name}-edges"
  role            = "edge"
  members         = [for e in module.edge : e.member]
  ca              = var.ca
  parley          = var.parley
  namespace       = var.namespace
  context         = var.context
  rollout_timeout = var.rollout_timeout
  depends_on      = [parley_region.this]
}
