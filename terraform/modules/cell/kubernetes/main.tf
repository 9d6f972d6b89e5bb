# Deploys a cell with embedded stores on Kubernetes: issues a certificate, starts the process, then
# registers the cell. Destroy reverses the order, so the cell is drained before its process stops.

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
  host = "${var.name}.${coalesce(var.domain, "${var.namespace}.svc")}"
}

module "process" {
  source    = "../../process/kubernetes"
  name      = var.name
  group     = "cells-${var.region}"
  role      = "cell"
  ports     = [{ name = "links", port = 8500, protocol = "UDP" }, { name = "api", port = 8501, protocol = "UDP" }]
  issue     = "--role gateway --name ${var.name} --region ${var.region} --cell ${var.name}"
  host      = local.host
  ca        = var.ca
  dir       = var.dir
  parley    = var.parley
  image     = var.image
  namespace = var.namespace
  context   = var.context
  storage   = var.storage
  requests  = var.requests
  secret    = var.secret
  zone      = var.zone

  rollout_timeout = var.rollout_timeout
  config = yamlencode(merge(var.settings, {
    id       = var.name
    region   = var.region
    dir      = "/var/lib/parley/cell"
    cert_dir = "/etc/parley-certs"
    etcd     = var.etcd
    servers  = ["${var.name}-cs-1"]
    admin    = "127.0.0.1:9400"
    gateways = [{
      id        = "${var.name}-gw-1"
      link_addr = "${local.host}:8500", link_listen = "0.0.0.0:8500"
      api_addr  = "${local.host}:8501", api_listen = "0.0.0.0:8501"
    }]
  }))
}

resource "parley_cell" "this" {
  id              = var.name
  region          = var.region
  capacity        = var.capacity
  wait_for_report = true
  depends_on      = [module.process]
}
