output "endpoints" {
  description = "Control API URLs. Join them with commas for PARLEY_CONTROL."
  value       = [for p in local.peers : p.api_url]
  depends_on  = [module.nodes]
}

output "token_file" {
  description = "Path to the bootstrap operator token, for PARLEY_TOKEN."
  value       = terraform_data.token.output
}

output "ca_file" {
  description = "Path to the CA certificate, for PARLEY_CA."
  value       = "${abspath(var.dir)}/${sort(var.nodes)[0]}/certs/ca.pem"
}

output "manifests" {
  description = "Kubernetes manifests applied with kubectl, excluding Secrets."
  value       = module.nodes.manifests
}
