# A cluster on this machine, to try the check with. Your own configuration takes the place of this file.

terraform {
  required_providers {
    holdfast = {
      source = "registry.terraform.io/holdfastdb/holdfast"
    }
  }
}

variable "directory" {
  description = "Absolute path of the cluster's directory."
  type        = string
  default     = "/tmp/holdfast-drift-check"
}

resource "holdfast_cluster" "this" {
  name  = "drift-check"
  local = { directory = var.directory }
  nodes = { a = {}, b = {}, c = {} }

  deletion_protection = false
}
