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
  default     = "200Gi"
}

variable "settings" {
  description = "Additional keys of the cell's config file, such as backup, files and notifications. They cannot override the keys that this module sets."
  type        = any
  default     = {}
}

variable "secret" {
  description = "Name of an existing Secret to mount at /etc/parley-secrets, for the password and key files that settings refers to."
  type        = string
  default     = ""
}

variable "rollout_timeout" {
  description = "Time to wait for each pod to become ready, including data migrations."
  type        = string
  default     = "30m"
}

variable "zone" {
  description = "Availability zone to run the cell in. If omitted, the scheduler chooses, and Parley learns the zone on Kubernetes 1.35 or later."
  type        = string
  default     = null
}
