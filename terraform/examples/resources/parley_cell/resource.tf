resource "parley_cell" "eu_1" {
  id              = "eu-1"
  region          = parley_region.eu.id
  capacity        = { workspaces = 500, connections = 20000 }
  labels          = { rack = "b" }
  wait_for_report = true # the cell is already running; wait until it can accept workspaces
}

resource "parley_cell" "us_1" {
  id              = "us-1"
  region          = parley_region.us.id
  wait_for_report = true
}
