# Adds edges in two regions, and a cell on engines in one of them, to a `parley serve` cluster. For a cell in us too,
# give its module the same three inputs. The provider reads the addresses of running machines and its credentials from
# PARLEY_CONTROL, PARLEY_TOKEN and PARLEY_CA.
terraform {
  required_providers {
    parley = { source = "parley.internal/parley/parley", version = ">= 0.4.0" }
  }
}

variable "package_url" {
  description = "URL of the Debian package. It must have the version that the cluster runs."
  type        = string
}

variable "package_sha256" {
  description = "SHA-256 checksum of the package, in hexadecimal."
  type        = string
}

variable "cell" {
  description = "ID of the cell."
  type        = string
  default     = "eu-1"
}

variable "replicas" {
  description = "Number of instances that run the cell."
  type        = number
  default     = 2
}

variable "edges" {
  description = "Number of edges in each region."
  type        = number
  default     = 2
}

module "eu" {
  source         = "../../modules/region/machines"
  name           = "eu"
  package_url    = var.package_url
  package_sha256 = var.package_sha256
  edges          = {}

  cell           = { id = var.cell, replicas = var.replicas }
  stores         = file("${path.module}/stores.yaml")
  cell_instances = terraform_data.eu_cell[*].id
}

module "us" {
  source         = "../../modules/region/machines"
  name           = "us"
  package_url    = var.package_url
  package_sha256 = var.package_sha256
  edges          = {}
}
