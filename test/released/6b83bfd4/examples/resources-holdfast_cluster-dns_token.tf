variable "dns_token" {
  type      = string
  ephemeral = true
}

resource "holdfast_cluster" "discovery" {
  name     = "discovery"
  local    = { directory = abspath(".holdfast") }
  nodes    = { a = {}, b = {}, c = {} }
  ports    = { dns = 8600 }
  settings = { "acl.enabled" = "true", "acl.default_policy" = "deny" }

  dns_token         = var.dns_token # in no plan and no state
  dns_token_version = "1"           # change it together with the token
}

resource "holdfast_acl_token" "dns" {
  location   = holdfast_cluster.discovery.location
  cluster_id = holdfast_cluster.discovery.id

  templated_policies   = [{ template_name = "builtin/dns" }]
  secret_id_wo         = var.dns_token
  secret_id_wo_version = 1
}
