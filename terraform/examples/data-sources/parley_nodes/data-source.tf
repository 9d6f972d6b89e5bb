check "fault_tolerance" {
  data "parley_nodes" "all" {}

  assert {
    condition     = length(data.parley_nodes.all.nodes) >= 3 && alltrue(data.parley_nodes.all.nodes[*].can_be_lost)
    error_message = data.parley_nodes.all.fault_tolerance
  }
}
