variable "nodes" {
  description = "Names of the control plane nodes. Use 1, 3 or 5 nodes."
  type        = set(string)
  default     = ["control-1", "control-2", "control-3"]
}

variable "ca" {
  description = "CA directory on the machine that runs Terraform. parley pki issue creates the CA if it does not exist."
  type        = string
}

variable "dir" {
  description = "Directory for issued certificates on the machine that runs Terraform."
  type        = string
}

variable "parley" {
  description = "Path to the parley binary on the machine that runs Terraform."
  type        = string
  default     = "parley"
}

variable "image" {
  description = "Container image with parley on its PATH."
  type        = string
}

variable "namespace" {
  description = "Kubernetes namespace. It must already exist."
  type        = string
}

variable "context" {
  description = "kubectl context. Empty selects the current context."
  type        = string
  default     = ""
}

variable "domain" {
  description = "DNS domain that processes use to reach each other. Empty selects NAMESPACE.svc, which works within one Kubernetes cluster."
  type        = string
  default     = ""
}

variable "requests" {
  description = "Resource requests for each pod."
  type        = map(string)
  default     = { cpu = "1", memory = "2Gi" }
}

variable "storage" {
  description = "Size of each persistent volume."
  type        = string
  default     = "10Gi"
}

variable "rollout_timeout" {
  description = "Time to wait for each pod to become ready, including data migrations."
  type        = string
  default     = "30m"
}

variable "sites" {
  description = "Site of each node by name: the ID of the region that it runs in, or another name for a site outside all regions. Parley uses the sites to check that the quorum survives the loss of a region."
  type        = map(string)
  default     = {}
  nullable    = false

  validation {
    condition     = alltrue([for name in keys(var.sites) : contains(var.nodes, name)])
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
  description = "Availability zone to run each node in, by name. If omitted, the scheduler chooses, and Parley learns the zone on Kubernetes 1.35 or later."
  type        = map(string)
  default     = {}
  nullable    = false

  validation {
    condition     = alltrue([for name in keys(var.zones) : contains(var.nodes, name)])
    error_message = "Each key of zones must be the name of a node."
  }
}
