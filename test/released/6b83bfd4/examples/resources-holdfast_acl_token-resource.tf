variable "app_token" {
  type      = string
  ephemeral = true
}

resource "holdfast_acl_token" "app" {
  location   = holdfast_cluster.orders.location
  cluster_id = holdfast_cluster.orders.id

  description = "the app"
  policies    = [holdfast_acl_policy.app.id]

  secret_id_wo         = var.app_token
  secret_id_wo_version = 1
}
