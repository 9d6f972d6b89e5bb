resource "parley_placement_policy" "nights" {
  moves_per_hour = 10
  windows        = ["22:00-06:00"]
}
