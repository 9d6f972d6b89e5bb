# Adds machines to a `parley serve` cluster. The provider reads the address of a running machine and its
# credentials from PARLEY_CONTROL, PARLEY_TOKEN and PARLEY_CA.
terraform {
  required_providers {
    parley = { source = "parley.internal/parley/parley", version = ">= 0.4.0" }
  }
}

variable "package_url" {
  description = "URL of the Debian package. It must have the version that the cluster runs."
  type        = string
}

variable "package_sha256" {
  description = "SHA-256 checksum of the package, in hexadecimal."
  type        = string

  validation {
    condition     = can(regex("^[0-9a-f]{64}$", var.package_sha256))
    error_message = "Use the 64 characters that sha256sum prints."
  }
}

variable "machines" {
  description = "The machines that join. Changing any value of a machine replaces it."
  type = map(object({
    region     = optional(string, "main")
    zone       = optional(string) # such as us-east-1a
    advertise  = optional(string) # if omitted, the machine detects its address
    witness    = optional(bool, false)
    generation = optional(number, 1) # raise it to replace the machine
  }))
  default = { second = {}, third = {} }
}

resource "parley_join_token" "machine" {
  for_each = var.machines
  zone     = each.value.zone
  keepers  = { for key, value in each.value : key => value if key != "zone" }
}

# Replace this resource with your cloud's instance, and `input` with its attribute for user data.
resource "terraform_data" "machine" {
  for_each = var.machines

  input = templatefile("${path.module}/cloud-init.yaml.tftpl", {
    package_url    = var.package_url
    package_sha256 = var.package_sha256
    token          = parley_join_token.machine[each.key].token
    region         = each.value.region
    advertise      = each.value.advertise
    witness        = each.value.witness
  })

  lifecycle {
    # A new package URL must not replace all machines at the same time. Only a new token replaces one.
    ignore_changes       = [input]
    replace_triggered_by = [parley_join_token.machine[each.key].id]
  }
}

output "user_data" {
  value     = { for name, machine in terraform_data.machine : name => machine.input }
  sensitive = true
}
