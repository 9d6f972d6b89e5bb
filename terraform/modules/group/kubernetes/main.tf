# Deploys a group of processes with kubectl, restarting one at a time. Terraform cannot order the
# instances of a module, so one script handles the whole group.

terraform {
  required_version = ">= 1.11"
}

locals {
  # A ConfigMap that identifies the Kubernetes cluster and lists the deployed members.
  location = { RECORD = "${var.name}-${substr(terraform_data.record.id, 0, 8)}", NAMESPACE = var.namespace, CONTEXT = var.context }

  # minAvailable also counts a member whose pod does not exist, which maxUnavailable would not.
  disruption_budget = length(var.members) < 2 ? "" : yamlencode({
    apiVersion = "policy/v1", kind = "PodDisruptionBudget", metadata = { name = local.location.RECORD, labels = { "parley/process" = local.location.RECORD } }
    spec = {
      minAvailable = length(var.members) - 1
      selector     = { matchExpressions = [{ key = "parley/process", operator = "In", values = [for m in var.members : m.name] }] }
      # A pod that is not ready must not block a node drain, unless it may still vote.
      unhealthyPodEvictionPolicy = contains(["control", "etcd"], var.role) ? "IfHealthyBudget" : "AlwaysAllow"
    }
  })

  environment = merge(var.environment, {
    ROLE   = var.role, GROUP = var.name, MEMBERS = join(" ", [for m in var.members : m.name]), BUDGET = local.disruption_budget
    PARLEY = var.parley, CA = abspath(var.ca), TOKEN = var.token_file, TIMEOUT = var.rollout_timeout
    }, merge([for m in var.members : { for key, value in m : "${key}_${replace(m.name, "-", "_")}" => value }]...)
  )
}

resource "terraform_data" "record" {
  triggers_replace = var.name

  provisioner "local-exec" {
    command = "sh '${path.module}/record.sh'"
    environment = {
      RECORD = "${var.name}-${substr(self.id, 0, 8)}", NAMESPACE = var.namespace, CONTEXT = var.context
      ROLE   = var.role, GROUP = var.name, MEMBERS = join(" ", [for m in var.members : m.name])
    }
  }
}

# Accept a new context only if it selects the same cluster.
resource "terraform_data" "context" {
  triggers_replace = local.location

  provisioner "local-exec" {
    command     = ". '${path.module}/lib.sh'; require_record"
    environment = local.location
  }
}

resource "terraform_data" "deployed" {
  triggers_replace = terraform_data.record.id
  input            = local.location
  depends_on       = [terraform_data.context]

  provisioner "local-exec" {
    when        = destroy
    command     = "sh '${path.module}/delete.sh'"
    environment = self.output
  }
}

# The month is a trigger, so that the first apply of each month renews the one-year certificates.
# Processes reload them without a restart.
resource "terraform_data" "applied" {
  triggers_replace = {
    members    = [for m in var.members : m.manifests]
    deployment = terraform_data.deployed.id
    renewed    = formatdate("YYYY-MM", plantimestamp())
  }

  provisioner "local-exec" {
    command     = "sh '${path.module}/apply.sh'"
    environment = merge(local.environment, local.location)
  }
}

output "manifests" {
  description = "Kubernetes manifests of the members."
  value       = join("---\n", [for m in var.members : m.manifests])
}
