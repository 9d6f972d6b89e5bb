output "cell_user_data" {
  description = "cloud-init user data for the cell's instances, or null without a cell. It contains a join token."
  value       = var.cell == null ? null : local.user_data.cell[""]
  sensitive   = true
}

output "edge_user_data" {
  description = "cloud-init user data for the edges' instances, or null without edges. It contains a join token."
  value       = var.edges == null ? null : local.user_data.edge[""]
  sensitive   = true
}

output "cell_user_data_by_zone" {
  description = "cell_user_data for the instances in each of the zones."
  value       = { for zone in var.zones : zone => local.user_data.cell[zone] if var.cell != null }
  sensitive   = true
}

output "edge_user_data_by_zone" {
  description = "edge_user_data for the instances in each of the zones."
  value       = { for zone in var.zones : zone => local.user_data.edge[zone] if var.edges != null }
  sensitive   = true
}

output "cell_id" {
  description = "Cell ID, available once its replicas are ready, or null without a cell. The instances must not depend on it."
  value       = one(parley_cell.this[*].id)
}

output "tokens_expire" {
  description = "Expiry time of the join tokens, by role."
  value       = { for role, tokens in local.tokens : role => tokens[0].expires if length(tokens) > 0 }
}
