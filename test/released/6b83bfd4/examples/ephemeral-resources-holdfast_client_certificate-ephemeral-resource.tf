ephemeral "holdfast_client_certificate" "terraform" {
  location   = holdfast_cluster.orders.location
  cluster_id = holdfast_cluster.orders.id
  name       = "terraform"
}

variable "token" {
  type      = string
  ephemeral = true
}

# An alias, because the default provider issues the certificate.
provider "holdfast" {
  alias = "https"
  api = {
    endpoints          = holdfast_cluster.orders.endpoints
    ca_certificate     = ephemeral.holdfast_client_certificate.terraform.ca_certificate
    client_certificate = ephemeral.holdfast_client_certificate.terraform.certificate
    client_key         = ephemeral.holdfast_client_certificate.terraform.private_key
    token              = var.token
  }
}
