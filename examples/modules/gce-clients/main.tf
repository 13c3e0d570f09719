locals {
  region = replace(sort(var.zones)[0], "/-[a-z]$/", "")
  hosts  = [for url in values(var.cluster.endpoints) : regex("^https://(.+):\\d+$", url)[0]]

  startup_script = templatefile("${path.module}/startup.sh.tftpl", {
    project        = var.project
    secret         = local.identity
    ca_certificate = trimspace(var.cluster.ca_certificate)
    custom_config  = jsonencode(var.config)
    config = jsonencode({
      server    = false
      data_dir  = "/var/lib/holdfast-client"
      bind_addr = "{{ GetPrivateIP }}"
      ports     = { dns = 8600 }
      # The addresses are reserved, so the machines need no permission to list instances.
      retry_join                  = formatlist("%s:%d", local.hosts, try(var.config.ports.server, 8300))
      ca_file                     = "/etc/holdfast-client/ca.crt"
      auto_encrypt                = { tls = true, token_file = "/etc/holdfast-client/token" }
      advertise_reconnect_timeout = "5m"
    })
  })
}

# The template must not refer to the cluster or the token. Terraform would give them create_before_destroy too, with which a
# cluster cannot be replaced.
resource "google_compute_instance_template" "this" {
  project      = var.project
  region       = local.region
  name_prefix  = "${var.name}-"
  machine_type = var.machine_type
  labels       = var.labels
  metadata     = merge({ block-project-ssh-keys = "TRUE" }, var.metadata)
  tags         = concat(["holdfast-${var.cluster_name}"], var.tags)

  disk {
    source_image = var.image
    labels       = var.labels

    dynamic "disk_encryption_key" {
      for_each = var.kms_key[*]

      content {
        kms_key_self_link = disk_encryption_key.value
      }
    }
  }

  shielded_instance_config {
    enable_secure_boot          = true
    enable_vtpm                 = true
    enable_integrity_monitoring = true
  }

  network_interface {
    subnetwork = var.subnetwork
  }

  service_account {
    email  = google_service_account.machines.email
    scopes = ["cloud-platform"]
  }

  lifecycle {
    create_before_destroy = true
  }
}

# Without an update policy, a change applies only to new machines. A new server or CA therefore replaces none.
resource "google_compute_region_instance_group_manager" "this" {
  project                   = var.project
  region                    = local.region
  name                      = var.name
  base_instance_name        = var.name
  distribution_policy_zones = var.zones

  version {
    instance_template = google_compute_instance_template.this.self_link_unique
  }

  all_instances_config {
    metadata = { startup-script = local.startup_script }
  }

  instance_lifecycle_policy {
    force_update_on_repair = "YES"
  }

  dynamic "named_port" {
    for_each = var.named_ports

    content {
      name = named_port.key
      port = named_port.value
    }
  }

  lifecycle {
    precondition {
      condition     = var.cluster_name == basename(var.cluster.location)
      error_message = "cluster_name must be the name of the cluster at ${var.cluster.location}."
    }
  }

  depends_on = [google_secret_manager_secret_version.token, google_secret_manager_secret_iam_member.machines]
}

resource "google_compute_region_autoscaler" "this" {
  project = var.project
  region  = local.region
  name    = var.name
  target  = google_compute_region_instance_group_manager.this.id

  autoscaling_policy {
    min_replicas = var.min_size
    max_replicas = coalesce(var.max_size, var.min_size)

    cpu_utilization {
      target = 0.6
    }
  }
}
