terraform {
  required_providers {
    holdfast = { source = "holdfastdb/holdfast" }
  }
}

module "orders" {
  source = "../../../gce"

  project      = "acme-prod"
  name         = "orders"
  zones        = ["us-east4-a", "us-east4-b", "us-east4-c"]
  subnetwork   = "holdfast"
  ssh_via      = "iap"
  auto_encrypt = { allow_tls = true }
}
