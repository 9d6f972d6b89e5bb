ephemeral "parley_operator_token" "reader" {
  name   = "terraform-reader"
  scopes = ["read"]
  ttl    = "10m"
}

# This provider alias has read-only access.
provider "parley" {
  alias = "reader"
  token = ephemeral.parley_operator_token.reader.secret
}

data "parley_regions" "seen" {
  provider = parley.reader
}
