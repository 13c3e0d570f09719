variable "web_token" {
  type      = string
  ephemeral = true
}

module "web" {
  source = "../.." # or github.com/holdfastdb/terraform-provider-holdfast//examples/modules/gce-clients

  cluster      = module.orders
  cluster_name = "orders"
  token        = var.web_token

  project    = "acme-prod"
  name       = "web"
  zones      = ["us-east4-a", "us-east4-b", "us-east4-c"]
  subnetwork = "holdfast"
  image      = "projects/acme-prod/global/images/family/web"
  min_size   = 3
  max_size   = 30
}
