# While the cluster has a pending change, such as a repair, Terraform defers a data source that refers
# to it directly or has a postcondition. Local values and separate conditions keep it in the plan.
locals {
  orders = { location = holdfast_cluster.orders.location, id = holdfast_cluster.orders.id }
}

data "holdfast_cluster_status" "orders" {
  location   = local.orders.location
  cluster_id = local.orders.id
}

# Warns while the cluster cannot lose another voter. The data source stays outside of this block,
# because an empty plan would otherwise exit with 2.
check "quorum" {
  assert {
    condition     = data.holdfast_cluster_status.orders.failure_tolerance > 0
    error_message = "The cluster is ${data.holdfast_cluster_status.orders.health} and cannot lose another voter."
  }
}

variable "require_quorum" {
  description = "Fail the plan instead of warning. Leave it off for the plan that repairs the cluster."
  type        = bool
  default     = false
}

output "orders_id" {
  value = local.orders.id

  precondition {
    condition     = !var.require_quorum || data.holdfast_cluster_status.orders.failure_tolerance > 0
    error_message = "The cluster has no voter to spare. Repair it before any other change."
  }
}
