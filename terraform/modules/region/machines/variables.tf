variable "name" {
  description = "Region ID. The cluster creates the region if necessary."
  type        = string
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

variable "cell" {
  description = "The region's cell on engines, or null for none. See the parley_cell resource for capacity, labels, protected and drain."
  type = object({
    id           = string
    replicas     = optional(number, 2)
    max_machines = optional(number, 64)    # how many machines its token admits at a time
    timeout      = optional(string, "30m") # for the first start of the replicas
    capacity     = optional(object({ workspaces = optional(number, 0), connections = optional(number, 0), posts_per_s = optional(number, 0) }), {})
    labels       = optional(map(string), {})
    protected    = optional(bool, false)
    drain        = optional(object({ to_region = optional(string), at_once = optional(number), pause_max_ms = optional(number), bytes_per_s = optional(number), allow_protection_loss = optional(bool) }))
  })
  default = null

  validation {
    condition     = var.cell == null ? true : var.cell.replicas >= 1 && var.cell.max_machines >= var.cell.replicas
    error_message = "A cell needs at least one replica, and max_machines must not be lower than replicas."
  }
}

variable "stores" {
  description = "Text of the cell's stores file. Required with cell."
  type        = string
  sensitive   = true
  default     = null

  validation {
    condition     = (var.cell == null) == (var.stores == null)
    error_message = "Set both cell and stores, or neither."
  }
}

variable "cell_instances" {
  description = "IDs of the instances, or of the scaling group, that use cell_user_data. Terraform destroys them only after the cell is drained and purged."
  type        = list(string)
  default     = null

  validation {
    condition     = var.cell == null || var.cell_instances != null
    error_message = "Set cell_instances, or else a destroy could remove the instances before it has drained the cell. Use [] if another configuration manages them."
  }
}

variable "edges" {
  description = "Set it to {} for edges, or leave it null for none. max_machines is how many their token admits at a time."
  type        = object({ max_machines = optional(number, 64) })
  default     = null
}

variable "zones" {
  description = "Availability zones of the instances, such as [\"us-east-1a\", \"us-east-1b\"]. The outputs that end in _by_zone have user data for each."
  type        = set(string)
  default     = []
  nullable    = false

  validation {
    condition     = alltrue([for zone in var.zones : can(regex("^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$", zone))])
    error_message = "A zone consists of 1 to 63 letters, digits, dots, hyphens and underscores."
  }
}

variable "cell_settings" {
  description = "Additional keys for serve.yaml on the cell's instances, such as cache_bytes or metrics_listen."
  type        = any
  default     = {}
}

variable "edge_settings" {
  description = "Additional keys for serve.yaml on the edges' instances, such as listen."
  type        = any
  default     = {}
}

variable "token_ttl" {
  description = "How long new instances can join with the user data, up to 8760h. A change applies to the next tokens."
  type        = string
  default     = "2160h"
}

variable "token_generation" {
  description = "Raise this number to replace the tokens, which changes the user data. Machines that have joined keep running."
  type        = number
  default     = 1
}
