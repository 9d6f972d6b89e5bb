variable "name" {
  description = "Region ID."
  type        = string
}

variable "ca" {
  description = "CA directory, passed to parley pki issue --ca."
  type        = string
}

variable "dir" {
  description = "Data directory of the region. It is kept when the region is destroyed."
  type        = string
}

variable "address" {
  description = "Address that cells, other regions and clients use to reach this machine."
  type        = string
  default     = "127.0.0.1"
}

variable "plain_http" {
  description = "Allow an address other than a loopback address, although the edge serves unencrypted HTTP there."
  type        = bool
  default     = false

  validation {
    condition     = var.plain_http || can(regex("^(localhost|127(\\.[0-9]+){3}|\\[::1\\])$", var.address))
    error_message = "The edge would accept passwords unencrypted from other machines. Use a loopback address, or set plain_http = true on a trusted network."
  }
}

variable "ports" {
  description = "Unused TCP ports: etcd and etcd_peer for etcd, edge for chat clients, admin for the edge's health checks and metrics. With relay, the edge relays for the edges of other regions."
  type        = object({ etcd = number, etcd_peer = number, edge = number, admin = number, relay = optional(number) })
}

variable "etcd_members" {
  description = "Additional etcd members by name, each with two unused TCP ports. Two make a three-member cluster. They are added and removed one at a time."
  type        = map(object({ etcd = number, etcd_peer = number }))
  default     = {}
  nullable    = false

  validation {
    condition     = length(var.etcd_members) <= 8 && alltrue([for name in keys(var.etcd_members) : can(regex("^[a-z0-9]([a-z0-9-]*[a-z0-9])?$", name))])
    error_message = "etcd_members takes at most 8 members, with names of lowercase letters, digits and hyphens."
  }
}

variable "control" {
  description = "Control plane to use when etcd_members changes. By default, the module uses PARLEY_CONTROL, PARLEY_TOKEN and PARLEY_CA from the environment."
  type        = object({ endpoints = list(string), token_file = string })
  default     = null
}

variable "parley" {
  description = "Path to the parley binary."
  type        = string
  default     = "parley"
}

variable "etcd" {
  description = "Path to the etcd binary."
  type        = string
  default     = "etcd"
}

variable "zone" {
  description = "Availability zone of the edge."
  type        = string
  default     = null
}
