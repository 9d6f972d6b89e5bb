variable "name" {
  description = "Region ID."
  type        = string
}

variable "members" {
  description = "Number of etcd members: 1, 3 or 5."
  type        = number
  default     = 3
}

variable "edges" {
  description = "Number of edge proxies."
  type        = number
  default     = 2
}

variable "url" {
  description = "Public URL of the edges, such as https://eu.chat.example. Its host name must resolve to the Service NAME-edges."
  type        = string
}

variable "tls_secret" {
  description = "Name of the kubernetes.io/tls Secret with the public certificate. Required unless plain_http is set."
  type        = string
  default     = ""
}

variable "plain_http" {
  description = "Without tls_secret, serve unencrypted HTTP to a proxy that terminates TLS."
  type        = bool
  default     = false

  validation {
    condition     = var.plain_http || var.tls_secret != ""
    error_message = "tls_secret is required, or the edges would accept passwords unencrypted. Behind a proxy that terminates TLS, set plain_http = true."
  }
}

variable "etcd_image" {
  description = "Container image with etcd on its PATH."
  type        = string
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

variable "proxy_protocol_from" {
  description = "Addresses or CIDR ranges of load balancers that send a PROXY protocol header."
  type        = list(string)
  default     = []
}

variable "trusted_proxies" {
  description = "Addresses or CIDR ranges of proxies whose X-Forwarded-For header is trusted."
  type        = list(string)
  default     = []
}

variable "service_annotations" {
  description = "Annotations of the Service NAME-edges, which configure the cloud's load balancer."
  type        = map(string)
  default     = {}
}

variable "relay" {
  description = "Whether the edges relay, on TCP port 8444, for edges of other regions that cannot reach a cell directly."
  type        = bool
  default     = false
}

variable "zones" {
  description = "Availability zones to run the edges in, which take them in turn. If omitted, the scheduler chooses, and Parley learns the zone on Kubernetes 1.35 or later."
  type        = list(string)
  default     = []
  nullable    = false
}
