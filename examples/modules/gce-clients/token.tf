locals {
  identity = "${var.name}-holdfast"
}

resource "holdfast_acl_policy" "enroll" {
  location   = var.cluster.location
  cluster_id = var.cluster.cluster_id
  name       = "enroll-${var.name}"
  rules      = "enroll_prefix \"${var.name}-\" { policy = \"write\" }"
}

resource "holdfast_acl_token" "enroll" {
  location             = var.cluster.location
  cluster_id           = var.cluster.cluster_id
  description          = "Machines of the instance group ${var.name}"
  policies             = [holdfast_acl_policy.enroll.id]
  secret_id_wo         = var.token
  secret_id_wo_version = var.token_version
}

resource "google_secret_manager_secret" "token" {
  project   = var.project
  secret_id = local.identity
  labels    = var.labels

  replication {
    user_managed {
      replicas {
        location = local.region

        dynamic "customer_managed_encryption" {
          for_each = var.kms_key[*]

          content {
            kms_key_name = customer_managed_encryption.value
          }
        }
      }
    }
  }
}

resource "google_secret_manager_secret_version" "token" {
  secret                 = google_secret_manager_secret.token.id
  secret_data_wo         = trimspace("${var.token} ${var.gossip_key}")
  secret_data_wo_version = var.token_version

  # A token that is created again may have another secret.
  lifecycle {
    replace_triggered_by = [holdfast_acl_token.enroll.accessor_id]
  }
}

# The machines' identity. Its only role is on that secret.
resource "google_service_account" "machines" {
  project      = var.project
  account_id   = local.identity
  display_name = "Machines of the instance group ${var.name}"
}

resource "google_secret_manager_secret_iam_member" "machines" {
  project   = var.project
  secret_id = google_secret_manager_secret.token.secret_id
  role      = "roles/secretmanager.secretAccessor"
  member    = "serviceAccount:${google_service_account.machines.email}"
}
