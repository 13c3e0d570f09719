resource "holdfast_cluster" "orders" {
  name  = "orders"
  nodes = { a = {}, b = {}, c = {} }

  side_disk     = { size_gb = 25 }
  raft_logstore = { backend = "wal" }

  gce = {
    project      = "acme-prod"
    zones        = ["us-east4-a", "us-east4-b", "us-east4-c"]
    network      = "holdfast"
    machine_type = "n2-standard-2"
    ssh_via      = "iap" # works from anywhere, with gcloud on PATH
    public_key   = file("operators.pub")
  }
}
