resource "parley_join_token" "second" {
  ttl = "30m"

  # Raise the number when you replace the machine.
  keepers = { generation = 1 }
}
