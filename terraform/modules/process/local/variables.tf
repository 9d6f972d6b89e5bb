variable "role" {
  description = "Role of the process: control, cell, edge or etcd."
  type        = string
}

variable "config" {
  description = "Contents of the config file."
  type        = string
}

variable "issue" {
  description = "Arguments for parley pki issue, other than --ca, --host and --out."
  type        = string
}

variable "host" {
  description = "Host name or IP address of the process, included in its certificate."
  type        = string
}

variable "ca" {
  description = "Directory of the certificate authority."
  type        = string
}

variable "dir" {
  description = "Directory for the process's certificate, config, log and data."
  type        = string
}

variable "parley" {
  description = "Path to the parley binary."
  type        = string
}

variable "etcd" {
  description = "Path to the etcd binary. Used only for the etcd role."
  type        = string
  default     = ""
}

variable "ready" {
  description = "Log pattern that indicates readiness. If empty, the module does not wait."
  type        = string
  default     = ""
}
