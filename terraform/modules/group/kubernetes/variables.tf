variable "name" {
  description = "Name of the group, as in the parley/group label of its pods."
  type        = string
}

variable "role" {
  description = "Role of the members: control, cell, edge or etcd."
  type        = string
}

variable "members" {
  description = "The member output of each process."
  type        = list(map(string))
}

variable "environment" {
  description = "Variables for membership changes: DOMAIN, and REGION for etcd or CONTROL_URLS for control nodes."
  type        = map(string)
  default     = {}
}

variable "ca" {
  description = "CA directory on the machine that runs Terraform."
  type        = string
}

variable "parley" {
  description = "Path to the parley binary on the machine that runs Terraform."
  type        = string
}

variable "namespace" {
  description = "Kubernetes namespace. It must already exist."
  type        = string
}

variable "context" {
  description = "kubectl context. Empty selects the current context."
  type        = string
}

variable "token_file" {
  description = "Path to the bootstrap operator token. Control plane nodes only."
  type        = string
  default     = ""
}

variable "rollout_timeout" {
  description = "Time to wait for each pod to become ready."
  type        = string
}
