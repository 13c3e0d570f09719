# Each Nomad service may register itself.
resource "holdfast_acl_binding_rule" "services" {
  location   = holdfast_cluster.orders.location
  cluster_id = holdfast_cluster.orders.id

  auth_method = holdfast_acl_auth_method.nomad.id
  selector    = "\"nomad_service\" in value"
  bind_type   = "service"
  bind_name   = "$${value.nomad_service}"
}
