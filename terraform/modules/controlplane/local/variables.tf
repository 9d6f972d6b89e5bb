variable "nodes" {
  description = "Map of 1, 3 or 5 node names to unused TCP ports: raft, api and admin (health checks and metrics)."
  type        = map(object({ raft = number, api = number, admin = number }))
}

variable "ca" {
  description = "CA directory. parley pki issue creates the CA if it does not exist."
  type        = string
}

variable "dir" {
  description = "Data directory of the nodes. It is kept when they are destroyed."
  type        = string
}

variable "address" {
  description = "Address that cells, operators and control plane nodes use to reach this machine."
  type        = string
  default     = "127.0.0.1"
}

variable "parley" {
  description = "Path to the parley binary."
  type        = string
  default     = "parley"
}
