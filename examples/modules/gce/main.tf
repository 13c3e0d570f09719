locals {
  prefix   = "holdfast-${var.name}"
  region   = replace(sort(var.zones)[0], "/-[a-z]$/", "")
  network  = data.google_compute_subnetwork.this.network
  api_port = 8501

  # With these, an application's certificate grants nothing without a token, and cannot create the first one.
  acl = { "acl.enabled" = "true", "acl.default_policy" = "deny", "acl.restrict_bootstrap" = "true" }
}

data "google_compute_subnetwork" "this" {
  project = coalesce(var.host_project, var.project)
  region  = local.region
  name    = var.subnetwork
}

resource "holdfast_cluster" "this" {
  name  = var.name
  nodes = { for server in var.servers : server => { subnetwork = data.google_compute_subnetwork.this.self_link } }

  gce = {
    project      = var.project
    zones        = sort(var.zones)
    machine_type = var.machine_type
    image        = var.image
    labels       = var.labels

    os_login               = var.os_login_user != null ? true : var.os_login
    user                   = var.os_login_user
    block_project_ssh_keys = var.block_project_ssh_keys

    service_account = google_service_account.servers.email
    scopes          = ["https://www.googleapis.com/auth/devstorage.read_write"]

    manage_firewall = var.manage_firewall
    ssh_ranges      = var.ssh_ranges
    client_ranges   = var.client_ranges != null ? var.client_ranges : [data.google_compute_subnetwork.this.ip_cidr_range]
    client_tags     = var.client_tags
    instance_groups = [for group in google_compute_instance_group.servers : group.self_link]
  }

  stores       = [{ disk = var.data_disk }]
  side_disk    = var.side_disk
  wal_failover = { mode = "side-disk" }

  ports    = { https = local.api_port }
  tls      = var.tls
  limits   = var.limits
  settings = merge(var.settings, local.acl)

  load_balancer = {
    address     = google_compute_address.api.address
    dns_name    = local.dns_name
    health_port = local.health.port
    drain_time  = "${local.health.notice}s"
    rejoin_time = "${local.health.notice}s"
  }

  backup = {
    destination  = "gs://${google_storage_bucket.backups.name}/${var.name}"
    interval     = var.backup.interval
    retain_count = var.backup.retain_count
    retain_age   = var.backup.retain_age
    recipients   = var.backup.recipients
  }

  restore_from        = var.restore_from
  restore_identity    = var.restore_identity
  deletion_protection = var.deletion_protection

  # A restore and the first backup need access to the bucket.
  depends_on = [google_storage_bucket_iam_member.servers]
}
