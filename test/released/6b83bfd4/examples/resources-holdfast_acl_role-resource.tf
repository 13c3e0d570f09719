resource "holdfast_acl_role" "app" {
  location   = holdfast_cluster.orders.location
  cluster_id = holdfast_cluster.orders.id

  name     = "app"
  policies = [holdfast_acl_policy.app.id]

  templated_policies = [
    { template_name = "builtin/service", template_variables = { name = "app" } },
  ]
}
