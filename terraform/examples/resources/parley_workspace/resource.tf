resource "parley_workspace" "acme" {
  slug        = "acme"
  name        = "Acme Ltd"
  home_region = parley_region.eu.id
  residency   = [parley_region.eu.id, parley_region.us.id]

  # Create the cells before the workspace, and destroy them after it.
  depends_on = [parley_cell.eu_1, parley_cell.us_1]
}
