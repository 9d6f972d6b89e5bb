output "id" {
  description = "Cell ID, available once the cell accepts workspaces."
  value       = parley_cell.this.id
}

output "endpoints" {
  description = "Gateway addresses that edges connect to."
  value       = { link = "${local.host}:8500", api = "${local.host}:8501" }
}

output "ca_file" {
  description = "Path to the CA certificate."
  value       = "${abspath(var.dir)}/certs/ca.pem"
}

output "manifests" {
  description = "Kubernetes manifests applied with kubectl, excluding Secrets."
  value       = module.process.manifests
}
