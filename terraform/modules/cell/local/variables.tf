variable "name" {
  description = "Cell ID."
  type        = string
}

variable "region" {
  description = "Region of the cell."
  type        = string
}

variable "capacity" {
  description = "Capacity of the cell; see the parley_cell resource."
  type        = object({ workspaces = optional(number, 0), connections = optional(number, 0), posts_per_s = optional(number, 0) })
  default     = {}
}

variable "etcd" {
  description = "host:port of the region's etcd members."
  type        = set(string)
}

variable "ca" {
  description = "CA directory, passed to parley pki issue --ca."
  type        = string
}

variable "dir" {
  description = "Data directory of the cell. It is kept when the cell is destroyed."
  type        = string
}

variable "address" {
  description = "Address that edges use to reach this machine."
  type        = string
  default     = "127.0.0.1"
}

variable "ports" {
  description = "Unused ports: link (UDP) for edge connections, api (UDP) for the gateway API, admin (TCP) for health checks and metrics."
  type        = object({ link = number, api = number, admin = number })
}

variable "parley" {
  description = "Path to the parley binary."
  type        = string
  default     = "parley"
}

variable "settings" {
  description = "Additional keys of the cell's config file, such as backup, files and notifications. They cannot override the keys that this module sets."
  type        = any
  default     = {}
}

variable "zone" {
  description = "Availability zone of the cell."
  type        = string
  default     = null
}
