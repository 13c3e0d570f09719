terraform {
  required_version = ">= 1.11"
  required_providers {
    holdfast = { source = "holdfastdb/holdfast" }
  }
}

variable "directory" {
  description = "Absolute path for the cluster's files."
  type        = string
}

variable "certificate_request" {
  description = "The application team's certificate request, in PEM."
  type        = string
}

variable "token" {
  description = "Secret of the team's ACL token, a UUID."
  type        = string
  ephemeral   = true
}

variable "management_token" {
  description = "Secret of the administrators' token, a UUID."
  type        = string
  ephemeral   = true
}

variable "ca_rotation" {
  description = "Change it to replace the CA."
  default     = "1"
}

resource "holdfast_cluster" "orders" {
  name  = "orders"
  local = { directory = var.directory } # or ssh, or gce
  nodes = { a = {}, b = {}, c = {} }

  tls                 = { ca_rotation = var.ca_rotation }
  settings            = { "acl.enabled" = "true", "acl.default_policy" = "deny" }
  deletion_protection = false
}

# Until a management token exists, any client can create one.
resource "holdfast_acl_token" "management" {
  location   = holdfast_cluster.orders.location
  cluster_id = holdfast_cluster.orders.id

  policies             = ["global-management"]
  secret_id_wo         = var.management_token
  secret_id_wo_version = 1
}

resource "holdfast_client_certificate" "team" {
  location       = holdfast_cluster.orders.location
  cluster_id     = holdfast_cluster.orders.id
  ca_certificate = holdfast_cluster.orders.ca_certificate

  name                = "orders-team"
  certificate_request = var.certificate_request

  depends_on = [holdfast_acl_token.management]
}

resource "holdfast_acl_policy" "team" {
  location   = holdfast_cluster.orders.location
  cluster_id = holdfast_cluster.orders.id

  name  = "orders-team"
  rules = "key_prefix \"orders/\" { policy = \"write\" }"
}

resource "holdfast_acl_token" "team" {
  location   = holdfast_cluster.orders.location
  cluster_id = holdfast_cluster.orders.id

  policies             = [holdfast_acl_policy.team.id]
  secret_id_wo         = var.token
  secret_id_wo_version = 1
}

output "connection" {
  description = "What the team needs besides its key and token. None of it is secret."
  value = {
    endpoints      = holdfast_cluster.orders.endpoints
    ca_certificate = holdfast_cluster.orders.ca_certificate
    certificate    = holdfast_client_certificate.team.certificate
  }
}
