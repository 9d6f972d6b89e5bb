variable "nodes" {
  description = "Map of 1, 3, 5 or 7 node names to unused TCP ports: raft, api and admin (health checks and metrics)."
  type        = map(object({ raft = number, api = number, admin = number }))

  validation {
    condition     = contains([1, 3, 5, 7], length(var.nodes))
    error_message = "The control plane needs 1, 3, 5 or 7 nodes."
  }

  validation {
    condition     = alltrue([for name in keys(var.nodes) : can(regex("^[^\\s/*?\\[]+$", name))])
    error_message = "A node name must not contain spaces, slashes or wildcards."
  }
}

variable "operator_token_file" {
  description = "File with an operator token of scope all, used to add and remove nodes. Defaults to the bootstrap token."
  type        = string
  default     = null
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

variable "sites" {
  description = "Site of each node by name: the ID of the region that it runs in, or another name for a site outside all regions. Parley uses the sites to check that the quorum survives the loss of a region."
  type        = map(string)
  default     = {}
  nullable    = false

  validation {
    condition     = alltrue([for name in keys(var.sites) : contains(keys(var.nodes), name)])
    error_message = "Each key of sites must be the name of a node."
  }
}

variable "failover_after" {
  description = "How long a cell must be failing before its workspaces fail over to their standbys, such as 30s. Defaults to 10s."
  type        = string
  default     = null
}

variable "manual_failover" {
  description = "Whether to turn automatic failover off. Defaults to false."
  type        = bool
  default     = null
}

variable "zones" {
  description = "Availability zone of each node by name, within its site."
  type        = map(string)
  default     = {}
  nullable    = false

  validation {
    condition     = alltrue([for name in keys(var.zones) : contains(keys(var.nodes), name)])
    error_message = "Each key of zones must be the name of a node."
  }
}
