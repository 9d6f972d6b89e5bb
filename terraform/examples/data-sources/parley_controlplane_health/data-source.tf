data "parley_controlplane_health" "now" {}

check "control_plane" {
  assert {
    condition     = length(data.parley_controlplane_health.now.faults) == 0
    error_message = "The control plane is unhealthy: ${join("; ", data.parley_controlplane_health.now.faults)}."
  }
}
