resource "holdfast_client_pool" "web" {
  location   = holdfast_cluster.orders.location
  cluster_id = holdfast_cluster.orders.id

  name  = "web"
  nodes = { for i in range(3) : "web-${i}" => {} }

  batch_size   = 2
  max_failures = 1
  node_timeout = "5m"

  node_meta = { role = "web" }
}
