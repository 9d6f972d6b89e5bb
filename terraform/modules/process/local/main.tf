# Runs one process with its own certificate on the local machine. The other local modules build on it.

terraform {
  required_version = ">= 1.11"
}

# A config change restarts the process and keeps its data.
resource "terraform_data" "this" {
  input            = abspath(var.dir)
  triggers_replace = [var.role, var.config, var.parley, var.etcd]

  provisioner "local-exec" {
    command = "sh ${path.module}/start.sh"
    environment = {
      PARLEY = var.parley, ETCD = var.etcd, ROLE = var.role, ISSUE = var.issue, HOST = var.host, READY = var.ready
      CA     = abspath(var.ca), DIR = abspath(var.dir), CONFIG = var.config
    }
  }

  provisioner "local-exec" {
    when        = destroy
    command     = "sh ${path.module}/stop.sh"
    environment = { DIR = self.output }
  }
}
