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
  value       = [var.url]
  depends_on  = [module.edges]
}

output "ca_file" {
  description = "Path to the CA certificate."
  value       = "${abspath(var.dir)}/${var.name}-edge-1/certs/ca.pem"
}

output "manifests" {
  description = "Kubernetes manifests applied with kubectl, excluding Secrets."
  value       = join("---\n", [module.etcd_members.manifests, module.edges.manifests])
}
