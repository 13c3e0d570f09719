# Both providers are mocked: they validate the configuration against their schemas, and are never configured.

mock_provider "holdfast" {}

mock_provider "google" {
  mock_resource "google_service_account" {
    defaults = { email = "web-holdfast@acme-prod.iam.gserviceaccount.com" }
  }
}

variables {
  project      = "acme-prod"
  name         = "web"
  zones        = ["us-east4-a", "us-east4-b"]
  subnetwork   = "holdfast"
  image        = "projects/acme-prod/global/images/family/web"
  token        = "42424242-4242-4242-4242-424242424242"
  gossip_key   = "QkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkI="
  cluster_name = "orders"
  cluster = {
    location       = "gce:acme-prod/orders"
    cluster_id     = "47dece21-6f5b-4d4b-9d7c-1b1d6f1c9d55"
    ca_certificate = "the first CA"
    endpoints      = { a = "https://10.0.0.1:8501", b = "https://10.0.0.2:8501" }
  }
}

run "defaults" {
  assert {
    condition     = strcontains(google_compute_region_instance_group_manager.this.all_instances_config[0].metadata["startup-script"], "\"retry_join\":[\"10.0.0.1:8300\",\"10.0.0.2:8300\"]")
    error_message = "The machines must join the cluster's nodes."
  }
  assert {
    condition     = !strcontains(local.startup_script, var.token)
    error_message = "The metadata must not contain the token."
  }
  assert {
    condition     = strcontains(holdfast_acl_policy.enroll.rules, "\"${google_compute_region_instance_group_manager.this.base_instance_name}-\"")
    error_message = "The token must cover the names of the group's machines."
  }
  assert {
    condition     = contains(google_compute_instance_template.this.tags, "holdfast-orders")
    error_message = "The cluster's firewall rules must admit the machines."
  }
  assert {
    condition     = length(google_compute_instance_template.this.network_interface[0].access_config) == 0
    error_message = "The machines must have no external address."
  }
  assert {
    condition     = google_compute_region_autoscaler.this.autoscaling_policy[0].max_replicas == 2
    error_message = "The group must not grow unless max_size is set."
  }
}

run "strict_project" {
  variables {
    kms_key = "projects/acme-prod/locations/us-east4/keyRings/ring/cryptoKeys/key"
  }

  assert {
    condition     = google_compute_instance_template.this.shielded_instance_config[0].enable_secure_boot && google_compute_instance_template.this.metadata["block-project-ssh-keys"] == "TRUE"
    error_message = "The machines must be Shielded VMs that refuse the project's keys."
  }
  assert {
    condition     = google_compute_instance_template.this.disk[0].disk_encryption_key[0].kms_key_self_link == var.kms_key
    error_message = "The key must encrypt the disks."
  }
  assert {
    condition     = google_secret_manager_secret.token.replication[0].user_managed[0].replicas[0].customer_managed_encryption[0].kms_key_name == var.kms_key
    error_message = "The key must encrypt the secret."
  }
}

run "another_cluster_name" {
  command = plan

  variables {
    cluster_name = "order"
  }

  expect_failures = [google_compute_region_instance_group_manager.this]
}

run "own_startup_script" {
  command = plan

  variables {
    metadata = { startup-script = "true" }
  }

  expect_failures = [var.metadata]
}
