data "holdfast_cluster_status" "orders" {
  location   = holdfast_cluster.orders.location
  cluster_id = holdfast_cluster.orders.id
}

# Warns while the cluster cannot lose another voter. To fail the plan instead, use a postcondition.
check "quorum" {
  assert {
    condition     = data.holdfast_cluster_status.orders.failure_tolerance > 0
    error_message = "The cluster is ${data.holdfast_cluster_status.orders.health} and cannot lose another voter."
  }
}
