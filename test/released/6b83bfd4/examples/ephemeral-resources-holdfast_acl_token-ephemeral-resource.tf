ephemeral "holdfast_acl_token" "deploy" {
  location   = holdfast_cluster.orders.location
  cluster_id = holdfast_cluster.orders.id

  policies = [holdfast_acl_policy.app.id]
}

# Resources of this provider have only the permissions of that policy.
provider "holdfast" {
  alias = "deploy"
  api = {
    token = ephemeral.holdfast_acl_token.deploy.secret_id
  }
}
