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

variable "ports" {
  description = "Unused TCP ports: etcd and etcd_peer for etcd, edge for chat clients, admin for the edge's health checks and metrics."
  type        = object({ etcd = number, etcd_peer = number, edge = number, admin = number })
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
