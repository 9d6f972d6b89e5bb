# Runs a cell on the local machine: issues a certificate, starts the process, then registers the
# cell. Destroy reverses the order, so the cell is drained before its process stops.

terraform {
  required_version = ">= 1.11"
  required_providers {
    parley = {
      source  = "parley.internal/parley/parley"
      version = ">= 0.2.0"
    }
  }
}

locals {
  dir = abspath(var.dir)
  config = yamlencode(merge(var.settings, {
    id       = var.name
    region   = var.region
    dir      = "${local.dir}/data"
    cert_dir = "${local.dir}/certs"
    etcd     = var.etcd
    servers  = ["${var.name}-cs-1"]
    admin    = "127.0.0.1:${var.ports.admin}"
    gateways = [{
      id        = "${var.name}-gw-1"
      link_addr = "${var.address}:${var.ports.link}"
      api_addr  = "${var.address}:${var.ports.api}"
    }]
  }))
}

# A config change restarts the process and keeps its data.
resource "terraform_data" "process" {
  input            = local.dir
  triggers_replace = [local.config, var.parley]

  provisioner "local-exec" {
    command = "sh ${path.module}/../../process/local/start.sh"
    environment = {
      PARLEY = var.parley, ROLE = "cell", HOST = var.address, CA = abspath(var.ca), DIR = local.dir, CONFIG = local.config
      ISSUE  = "--role gateway --name ${var.name} --region ${var.region} --cell ${var.name}"
    }
  }

  provisioner "local-exec" {
    when        = destroy
    command     = "sh ${path.module}/../../process/local/stop.sh"
    environment = { DIR = self.output }
  }
}

resource "parley_cell" "this" {
  id              = var.name
  region          = var.region
  capacity        = var.capacity
  wait_for_report = true
  depends_on      = [terraform_data.process]
}
