terraform {
  required_providers {
    holdfast = { source = "holdfastdb/holdfast" }
  }
}

provider "holdfast" {
  location = "gce:acme-prod/orders"
}

variable "backend" { default = "wal" }
variable "canaries" { default = {} } # node => backend
variable "allow_restarts" { default = false }

locals {
  backends = { for node in ["a", "b", "c"] : node => lookup(var.canaries, node, var.backend) }
}

# A backup at the cluster's destination, before any server changes its backend.
resource "holdfast_snapshot" "before" {
  triggers          = local.backends
  allow_new_cluster = true
}

resource "holdfast_cluster" "this" {
  name  = "orders"
  nodes = { for node, backend in local.backends : node => { raft_logstore = { backend = backend } } }

  gce = {
    project         = "acme-prod"
    zones           = ["us-east4-a", "us-east4-b", "us-east4-c"]
    network         = "holdfast"
    machine_type    = "n2-standard-2"
    ssh_via         = "iap"
    public_key      = file("operators.pub")
    service_account = "orders@acme-prod.iam.gserviceaccount.com"
  }

  settings      = { "acl.enabled" = "true", "acl.default_policy" = "deny" }
  backup        = { destination = "gs://acme-backups/orders", recipients = [trimspace(file("backup.pub"))] }
  raft_logstore = { verification = { enabled = true } }
  observer_keys = [file("observer.pub")]
  rollout       = { allow_restarts = var.allow_restarts, min_healthy_time = "5m" }

  depends_on = [holdfast_snapshot.before]
}

output "endpoints" { value = holdfast_cluster.this.endpoints }
output "backup" { value = holdfast_snapshot.before.backup_name }
