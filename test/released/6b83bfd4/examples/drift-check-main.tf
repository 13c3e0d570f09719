# Fails a plan while the cluster is unhealthy or cannot be observed. A check block would only warn.

variable "require_healthy" {
  description = "Set by the scheduled check. It is off otherwise, so that an unhealthy cluster can still be changed."
  type        = bool
  default     = false
}

data "holdfast_cluster_status" "drift_check" {
  count = var.require_healthy ? 1 : 0

  location   = holdfast_cluster.this.location
  cluster_id = holdfast_cluster.this.id

  lifecycle {
    postcondition {
      condition = self.health == "healthy"
      error_message = join("\n", concat(
        ["The cluster's health is ${self.health}."],
        [for f in self.findings : "${f.message}. ${f.remedy}" if f.severity != "notice"],
      ))
    }
  }
}
# A local cluster for trying the check. Replace this file with your own configuration.

terraform {
  required_providers {
    holdfast = {
      source = "holdfastdb/holdfast"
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
