terraform {
  required_providers {
    parley = {
      source  = "parley.internal/parley/parley"
      version = ">= 0.4.0"
    }
  }
}

# The provider reads its URLs and credentials from PARLEY_CONTROL, PARLEY_TOKEN and PARLEY_CA.
provider "parley" {}
