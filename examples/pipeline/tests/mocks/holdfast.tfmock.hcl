# Values for mock_provider "holdfast". Terraform would otherwise invent random strings, which are refused as a location or an ID.
# They describe a cluster on Compute Engine with the servers a, b and c, and pools with the node web-1.
# The certificate's key was discarded.

mock_resource "holdfast_cluster" {
  defaults = {
    id             = "6f2d1c9e-7a53-4c1e-9a55-0f5b3d1c2e4f"
    location       = "gce:acme-prod/orders"
    network_tag    = "holdfast-orders"
    ready_nodes    = ["a", "b", "c"]
    endpoints      = { a = "https://10.0.0.2:8501", b = "https://10.0.0.3:8501", c = "https://10.0.0.4:8501" }
    ca_certificate = <<-EOT
      -----BEGIN CERTIFICATE-----
      MIIBdjCCARugAwIBAgIUEdGNygcxzxK9ObeYFkrdl8PYeO8wCgYIKoZIzj0EAwIw
      DzENMAsGA1UEAwwEbW9jazAgFw0yNzAxMTAwMzE1NDVaGA8yMTI2MTIxNzAzMTU0
      NVowDzENMAsGA1UEAwwEbW9jazBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABKaG
      s5zrVlQpdVQZE/2y/Fzu2SjesbY90qB6wKVj1GQsydODCz75KobtkT95q1D2HrgA
      8DvWDOTUAvzIuORCP32jUzBRMB0GA1UdDgQWBBQPoVM2tThoVJJ5UHoeF+uR2paH
      ITAfBgNVHSMEGDAWgBQPoVM2tThoVJJ5UHoeF+uR2paHITAPBgNVHRMBAf8EBTAD
      AQH/MAoGCCqGSM49BAMCA0kAMEYCIQCLsonvSWpAQMHa3fpNbrCvAVQTkqPnx9p/
      85u5UcvmhwIhAOWzXh3rxESeSP+WV4HAnx4QJKcH+P1niwfwarmlff/i
      -----END CERTIFICATE-----
    EOT
    instances = {
      a = { name = "orders-a", zone = "us-east4-a", self_link = "https://www.googleapis.com/compute/v1/projects/acme-prod/zones/us-east4-a/instances/orders-a" }
      b = { name = "orders-b", zone = "us-east4-b", self_link = "https://www.googleapis.com/compute/v1/projects/acme-prod/zones/us-east4-b/instances/orders-b" }
      c = { name = "orders-c", zone = "us-east4-c", self_link = "https://www.googleapis.com/compute/v1/projects/acme-prod/zones/us-east4-c/instances/orders-c" }
    }
  }
}

mock_resource "holdfast_client_pool" {
  defaults = {
    claim_time     = "2027-01-12T09:00:00Z"
    node_addresses = { web-1 = "10.0.0.5" }
    instances = {
      web-1 = { name = "orders-web-1", zone = "us-east4-a", self_link = "https://www.googleapis.com/compute/v1/projects/acme-prod/zones/us-east4-a/instances/orders-web-1" }
    }
  }
}

mock_resource "holdfast_image" {
  defaults = {
    id               = "acme-prod/holdfast-0123456789abcdef"
    image_name       = "holdfast-0123456789abcdef"
    image            = "projects/acme-prod/global/images/holdfast-0123456789abcdef"
    made_from        = "projects/debian-cloud/global/images/debian-12-bookworm-v20270112"
    binary_sha256    = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
    leftover_machine = ""
  }
}

mock_resource "holdfast_snapshot" {
  defaults = {
    snapshot_id = "2-1176-1799744400000"
    backup_name = "orders-6f2d1c9e-91b04c7a-20270112T090000.000Z.snap.age"
    created     = "2027-01-12T09:00:00Z"
  }
}

mock_resource "holdfast_client_certificate" {
  defaults = {
    serial_number  = "1f"
    expires        = "2027-04-12T09:00:00Z"
    renewal_reason = ""
    certificate    = <<-EOT
      -----BEGIN CERTIFICATE-----
      MIIBdjCCARugAwIBAgIUEdGNygcxzxK9ObeYFkrdl8PYeO8wCgYIKoZIzj0EAwIw
      DzENMAsGA1UEAwwEbW9jazAgFw0yNzAxMTAwMzE1NDVaGA8yMTI2MTIxNzAzMTU0
      NVowDzENMAsGA1UEAwwEbW9jazBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABKaG
      s5zrVlQpdVQZE/2y/Fzu2SjesbY90qB6wKVj1GQsydODCz75KobtkT95q1D2HrgA
      8DvWDOTUAvzIuORCP32jUzBRMB0GA1UdDgQWBBQPoVM2tThoVJJ5UHoeF+uR2paH
      ITAfBgNVHSMEGDAWgBQPoVM2tThoVJJ5UHoeF+uR2paHITAPBgNVHRMBAf8EBTAD
      AQH/MAoGCCqGSM49BAMCA0kAMEYCIQCLsonvSWpAQMHa3fpNbrCvAVQTkqPnx9p/
      85u5UcvmhwIhAOWzXh3rxESeSP+WV4HAnx4QJKcH+P1niwfwarmlff/i
      -----END CERTIFICATE-----
    EOT
  }
}

mock_resource "holdfast_acl_policy" {
  defaults = {
    id         = "00000000-0000-4000-8000-000000000003"
    claim_time = "2027-01-12T09:00:00Z"
  }
}

mock_resource "holdfast_acl_role" {
  defaults = {
    id         = "00000000-0000-4000-8000-000000000004"
    claim_time = "2027-01-12T09:00:00Z"
  }
}

mock_resource "holdfast_acl_token" {
  defaults = {
    accessor_id = "00000000-0000-4000-8000-000000000005"
    claim_time  = "2027-01-12T09:00:00Z"
  }
}

mock_resource "holdfast_acl_auth_method" {
  defaults = {
    id         = "mock"
    claim_time = "2027-01-12T09:00:00Z"
  }
}

mock_resource "holdfast_acl_binding_rule" {
  defaults = {
    id         = "00000000-0000-4000-8000-000000000006"
    claim_time = "2027-01-12T09:00:00Z"
  }
}

mock_data "holdfast_cluster_status" {
  defaults = {
    id                = "6f2d1c9e-7a53-4c1e-9a55-0f5b3d1c2e4f"
    name              = "orders"
    leader            = "a"
    health            = "healthy"
    failure_tolerance = 1
  }
}

mock_data "holdfast_kv" {
  defaults = {
    value        = "mock"
    value_base64 = "bW9jaw=="
  }
}
