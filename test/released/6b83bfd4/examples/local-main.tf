# A cluster on this machine. `make run` applies it, and `make stop` destroys it.

terraform {
  required_providers {
    holdfast = {
      source = "holdfastdb/holdfast"
    }
  }
}

variable "backend" {
  description = "Backend of the raft logs: wal or boltdb. A change converts them, one node at a time."
  type        = string
  default     = "wal"
}

variable "failover_mode" {
  description = "What a log does while its disk hangs: it writes to a side disk (side-disk), to a second store of its node (among-stores; a new cluster only, with two stores per node) or waits (disabled). By default, it uses the side disk."
  type        = string
  default     = null
}

variable "node_names" {
  description = "Names of the nodes. Use an odd number."
  type        = list(string)
  default     = ["a", "b", "c"]

  validation {
    condition     = length(var.node_names) == length(distinct(var.node_names))
    error_message = "node_names must not contain duplicates."
  }
}

variable "directory" {
  description = "Directory of the cluster, absolute or relative to this example."
  type        = string
  default     = ".holdfast"
}

resource "holdfast_cluster" "local" {
  name  = "local"
  local = { directory = startswith(var.directory, "/") ? var.directory : abspath("${path.module}/${var.directory}") }
  nodes = { for name in var.node_names : name => {} }

  stores        = [for i in range(var.failover_mode == "among-stores" ? 2 : 1) : { disk = { size_gb = 10 }, filesystem = "ext4" }]
  side_disk     = { size_gb = 25 }
  raft_logstore = { backend = var.backend }
  wal_failover  = var.failover_mode == null ? null : { mode = var.failover_mode }

  deletion_protection = false # so that make stop can destroy the example
}

output "endpoints" {
  description = "HTTP API of each node, by node name."
  value       = holdfast_cluster.local.endpoints
}
