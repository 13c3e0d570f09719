variable "gossip_key" {
  description = "Output of `holdfast keygen`."
  type        = string
  ephemeral   = true
}

resource "holdfast_cluster" "east" {
  name  = "east"
  local = { directory = abspath(".holdfast-east") }

  nodes = {
    a = { locality = "zone=a" }
    b = { locality = "zone=b" }
    c = { locality = "zone=c" }
  }

  datacenter = "east"

  # Every node resolves names such as web.service.east.internal.
  ports  = { dns = 8600 }
  domain = "internal"

  gossip_key         = var.gossip_key
  gossip_key_version = "1" # change it together with the key

  performance             = { raft_multiplier = 2 }
  raft_snapshot_threshold = 16384

  # Denied requests and ACL changes go to holdfast-audit.log.
  log_sinks = [{ name = "audit", type = "file", channels = "audit", format = "json" }]
}
