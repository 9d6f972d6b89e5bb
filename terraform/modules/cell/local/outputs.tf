output "id" {
  description = "Cell ID, available once the cell accepts workspaces."
  value       = parley_cell.this.id
}

output "endpoints" {
  description = "Gateway addresses that edges connect to."
  value       = { link = "${var.address}:${var.ports.link}", api = "${var.address}:${var.ports.api}" }
}

output "ca_file" {
  description = "Path to the CA certificate."
  value       = "${local.dir}/certs/ca.pem"
}
