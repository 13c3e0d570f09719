locals {
  declared = var.subnetwork_resource != null

  subnetwork_name  = local.declared ? var.subnetwork_resource.name : var.subnetwork
  subnetwork_range = local.declared ? var.subnetwork_resource.ip_cidr_range : data.google_compute_subnetwork.this[0].ip_cidr_range
  network_name     = basename(local.declared ? var.subnetwork_resource.network : data.google_compute_subnetwork.this[0].network)

  # The links are built from the names, because self_link is unknown while the subnetwork is replaced or its lookup is
  # deferred. An unknown link would replace the load balancer, and keep the cluster's plan from refusing a move.
  network_project = "https://www.googleapis.com/compute/v1/projects/${coalesce(var.host_project, var.project)}"
  subnetwork      = "${local.network_project}/regions/${local.region}/subnetworks/${local.subnetwork_name}"
  network         = "${local.network_project}/global/networks/${local.network_name}"
}

data "google_compute_subnetwork" "this" {
  count = local.declared ? 0 : 1

  project = coalesce(var.host_project, var.project)
  region  = local.region
  name    = var.subnetwork
}
