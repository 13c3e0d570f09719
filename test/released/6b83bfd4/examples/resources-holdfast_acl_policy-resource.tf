resource "holdfast_acl_policy" "app" {
  location   = holdfast_cluster.orders.location
  cluster_id = holdfast_cluster.orders.id

  name  = "app"
  rules = <<-EOT
    key_prefix "app/"        { policy = "write" }
    key_prefix "app/secret/" { policy = "deny" }
    session_prefix ""        { policy = "write" }
  EOT
}
