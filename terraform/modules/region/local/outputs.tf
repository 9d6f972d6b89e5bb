output "id" {
  description = "Region ID, available once cells can join the region."
  value       = parley_region.this.id
}

output "etcd" {
  description = "host:port of the region's etcd members, for the cell module's etcd input."
  value       = parley_region.this.etcd_endpoints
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
