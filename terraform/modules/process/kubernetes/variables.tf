variable "name" {
  description = "Name of the process and of its Kubernetes objects."
  type        = string
}

variable "group" {
  description = "Topology spread group. Pods in the same group run on different nodes where possible."
  type        = string
}

variable "role" {
  description = "Role of the process: control, cell, edge or etcd."
  type        = string
}

variable "config" {
  description = "Contents of the config file. It must use /etc/parley-certs for certificates and /var/lib/parley for data. Port 9401 serves health checks and metrics."
  type        = string
}

variable "ports" {
  description = "Ports that the process serves."
  type        = list(object({ name = string, port = number, protocol = string }))
}

variable "issue" {
  description = "Arguments for parley pki issue, other than --ca, --host and --out."
  type        = string
}

variable "host" {
  description = "DNS name of the process, included in its certificate."
  type        = string
}

variable "ca" {
  description = "CA directory on the machine that runs Terraform."
  type        = string
}

variable "dir" {
  description = "Directory for the issued certificate on the machine that runs Terraform."
  type        = string
}

variable "parley" {
  description = "Path to the parley binary on the machine that runs Terraform."
  type        = string
}

variable "image" {
  description = "Container image with the role's binary (parley or etcd) on its PATH."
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

variable "storage" {
  description = "Size of the persistent volume, such as 100Gi."
  type        = string
}

variable "requests" {
  description = "Resource requests for the pod."
  type        = map(string)
}

variable "token_file" {
  description = "Path to the bootstrap operator token. Control plane nodes only."
  type        = string
  default     = ""
}

variable "tls_secret" {
  description = "Name of the kubernetes.io/tls Secret with the certificate that an edge presents to clients."
  type        = string
  default     = ""
}

variable "secret" {
  description = "Name of a Secret to mount at /etc/parley-secrets."
  type        = string
  default     = ""
}

variable "also" {
  description = "Additional Kubernetes objects that are created and deleted with the process."
  type        = any
  default     = []
}

variable "rollout_timeout" {
  description = "Time to wait for each pod to become ready, including data migrations."
  type        = string
  default     = "30m"
}

variable "standalone" {
  description = "Whether to deploy the process. If false, pass the member output to the group module."
  type        = bool
  default     = true
}

variable "prepare_image" {
  description = "Container image with parley on its PATH, which decides how an etcd member starts. etcd only."
  type        = string
  default     = ""
}

variable "zone" {
  description = "Availability zone to run the process in. If omitted, the scheduler chooses, and Parley learns the zone on Kubernetes 1.35 or later."
  type        = string
  default     = null
}
