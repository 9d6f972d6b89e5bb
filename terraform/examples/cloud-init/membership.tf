# Waits until each machine has joined, and drains and removes it before its instance is destroyed.
resource "parley_machine" "machine" {
  for_each = var.machines

  join_token_id = parley_join_token.machine[each.key].id
  timeouts      = { create = "30m" }
  depends_on    = [terraform_data.machine]
}
