resource "holdfast_kv_prefix" "config" {
  location   = holdfast_cluster.orders.location
  cluster_id = holdfast_cluster.orders.id

  prefix = "app/config/"
  values = {
    "limit"         = "250"
    "database/host" = "db.internal"
  }
}
