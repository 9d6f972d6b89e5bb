# Declares a region's cell and edges in a `parley serve` cluster, and outputs the cloud-init user data of their
# instances. The caller creates the instances, in any cloud.
#
# The order is tokens, instances, cell. Destroy reverses it, so the cell is drained and purged while its instances still
# run. The user data must therefore never depend on parley_cell.

terraform {
  required_version = ">= 1.11"
  required_providers {
    parley = {
      source  = "parley.internal/parley/parley"
      version = ">= 0.4.0"
    }
  }
}

resource "parley_join_token" "cell" {
  count = var.cell == null ? 0 : 1

  region   = var.name
  roles    = ["cell"]
  cell     = var.cell.id
  machines = var.cell.max_machines
  ttl      = var.token_ttl
  keepers  = { generation = var.token_generation }
}

resource "parley_join_token" "edge" {
  count = var.edges == null ? 0 : 1

  region   = var.name
  roles    = ["edge"]
  machines = var.edges.max_machines
  ttl      = var.token_ttl
  keepers  = { generation = var.token_generation }
}

locals {
  tokens   = { cell = parley_join_token.cell, edge = parley_join_token.edge }
  settings = { cell = var.cell_settings, edge = var.edge_settings }

  cloud_configs = { for role, tokens in local.tokens : role => yamldecode(templatefile("${path.module}/cloud-init.yaml.tftpl", {
    package_url    = var.package_url
    package_sha256 = var.package_sha256
    token          = tokens[0].token
    region         = null # the token fixes it
    advertise      = null
    witness        = false
  })) if length(tokens) > 0 }

  # The key "" stands for instances without a zone.
  zone_settings = merge({ "" = {} }, { for zone in var.zones : zone => { zone = zone } })

  user_data = { for role, config in local.cloud_configs : role => { for zone, zone_settings in local.zone_settings :
    zone => "#cloud-config\n${yamlencode(merge(config, {
      write_files = [for file in config.write_files : merge(file, {
        content = file.path == "/etc/parley/serve.yaml" ? yamlencode(merge(yamldecode(file.content), local.settings[role], zone_settings)) : file.content
      })]
    }))}"
  } }
}

resource "parley_cell" "this" {
  count = var.cell == null ? 0 : 1

  id              = var.cell.id
  region          = var.name
  stores          = var.stores
  replicas        = var.cell.replicas
  capacity        = var.cell.capacity
  labels          = var.cell.labels
  protected       = var.cell.protected
  drain           = var.cell.drain
  wait_for_report = true
  timeouts        = { create = var.cell.timeout }
  depends_on      = [var.cell_instances]

  lifecycle {
    # The provider only warns about a new cell, because an error would make Terraform replace it. These conditions
    # fail the apply without that effect.
    postcondition {
      condition     = self.stores_error == ""
      error_message = "The replicas of cell ${self.id} cannot use its stores: ${self.stores_error}"
    }

    postcondition {
      condition     = self.ready_replicas >= self.replicas
      error_message = "Cell ${self.id} has ${self.ready_replicas} of ${self.replicas} replicas ready. Find the cause with parley status, and apply again."
    }
  }
}
