# Runs a cell on the local machine: issues a certificate, starts the process, then registers the
# cell. Destroy reverses the order, so the cell is drained before its process stops.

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
  dir = abspath(var.dir)
  config = yamlencode(merge(var.settings, var.zone == null ? {} : { zone = var.zone }, {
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

# Stops the process on destroy, and when its directory changes. This is a separate resource, because Terraform destroys a
# resource before it replaces it, and would stop the process before the new config is checked.
resource "terraform_data" "stop" {
  input            = local.dir
  triggers_replace = [local.dir]
  depends_on       = [var.region, var.etcd, var.settings] # stop before the objects that the config names are destroyed

  provisioner "local-exec" {
    when        = destroy
    command     = "sh ${path.module}/../../process/local/stop.sh"
    environment = { DIR = self.output }
  }
}

# A config change that passes the check restarts the process and keeps its data.
resource "terraform_data" "process" {
  input            = local.dir
  triggers_replace = [local.config, var.parley]
  depends_on       = [terraform_data.stop]

  lifecycle {
    replace_triggered_by = [terraform_data.stop]
  }

  provisioner "local-exec" {
    command = "sh ${path.module}/../../process/local/start.sh"
    environment = {
      PARLEY = var.parley, ROLE = "cell", HOST = var.address, CA = abspath(var.ca), DIR = local.dir, CONFIG = local.config
      ISSUE  = "--role gateway --name ${var.name} --region ${var.region} --cell ${var.name}"
      READY  = "\"msg\":\"ready\"", READY_SECONDS = 1800
    }
  }
}

resource "parley_cell" "this" {
  id              = var.name
  region          = var.region
  capacity        = var.capacity
  wait_for_report = true
  depends_on      = [terraform_data.process]
}
