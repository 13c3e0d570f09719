locals {
  declared = var.subnetwork_resource != null

  # The link is not taken from the lookup, which depends_on can defer to the apply. An unknown link would replace the load
  # balancer's address.
  network_project = "https://www.googleapis.com/compute/v1/projects/${coalesce(var.host_project, var.project)}"
  subnetwork      = local.declared ? var.subnetwork_resource.self_link : "${local.network_project}/regions/${local.region}/subnetworks/${var.subnetwork}"

  # A subnetwork's network is a name or a path when it is planned, and a link once it exists. This is always the link.
  network_name = basename(local.declared ? var.subnetwork_resource.network : data.google_compute_subnetwork.this[0].network)
  network      = "${split("/regions/", local.subnetwork)[0]}/global/networks/${local.network_name}"

  subnetwork_range = local.declared ? var.subnetwork_resource.ip_cidr_range : data.google_compute_subnetwork.this[0].ip_cidr_range
}

data "google_compute_subnetwork" "this" {
  count = local.declared ? 0 : 1

  project = coalesce(var.host_project, var.project)
  region  = local.region
  name    = var.subnetwork
}
