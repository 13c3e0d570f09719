resource "holdfast_acl_auth_method" "nomad" {
  location   = holdfast_cluster.orders.location
  cluster_id = holdfast_cluster.orders.id

  name = "nomad-workloads"
  config_json = jsonencode({
    JWKSURL        = "https://nomad.example.com:4646/.well-known/jwks.json"
    BoundAudiences = ["consul.io"]
    ClaimMappings = {
      nomad_namespace = "nomad_namespace"
      nomad_service   = "nomad_service"
    }
  })
}
