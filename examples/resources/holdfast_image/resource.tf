resource "holdfast_image" "base" {
  project = "acme-prod"
  name    = "holdfast-debian-12"
  family  = "holdfast-debian-12"
  labels  = { team = "storage" }

  # The build machine. A firewall rule must admit IAP, 35.235.240.0/20, to port 22 of machines with this tag.
  zone             = "us-east4-a"
  network          = "default"
  tags             = ["allow-ssh"]
  ssh_via          = "iap"
  external_address = true # for apt-get

  provision = [
    {
      name    = "packages"
      timeout = "10m"
      retries = 2
      shell   = { user = "root", inline = ["apt-get update -q", "apt-get install -y -q xfsprogs chrony"] }
    },
    {
      name = "sysctl"
      file = { path = "/etc/sysctl.d/90-store.conf", mode = "0644", content = "vm.swappiness = 1\n" }
    },
  ]

  # Change it to rebuild with Debian's updates.
  triggers = { updates = "2026-11" }

  # Keep the old image if the new build fails.
  lifecycle {
    create_before_destroy = true
  }
}

# In holdfast_cluster, set gce.image to holdfast_image.base.image.
