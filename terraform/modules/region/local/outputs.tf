output "id" {
  description = "Region ID, available once cells can join the region."
  value       = parley_region.this.id
}

output "etcd" {
  description = "host:port of the region's first etcd member, for the cell module's etcd input. Cells learn the other members from it."
  value       = toset([local.client])
  depends_on  = [parley_region.this, terraform_data.etcd_members]
}

output "etcd_endpoints" {
  description = "host:port of all etcd members of the region."
  value       = parley_region.this.etcd_endpoints
  depends_on  = [terraform_data.etcd_members]
}

output "endpoints" {
  description = "URLs that clients use to reach the region's edges."
  value       = [local.url]
  depends_on  = [module.edge]
}

output "ca_file" {
  description = "Path to the CA certificate."
  value       = "${local.dir}/edge/certs/ca.pem"
}
