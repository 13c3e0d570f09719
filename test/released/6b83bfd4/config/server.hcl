# The server keys that 0.1.1 added.
node_name        = "a"
datacenter       = "east"
locality         = "region=us-east4,zone=us-east4-a"
bind_addr        = "10.0.0.1"
certs_dir        = "/certs"
data_dir         = "/data/1"
bootstrap_expect = 3
retry_join       = ["10.0.0.2", "servers.example.com", "provider=gce label=role:holdfast"]
addresses { dns = "127.0.0.2" }
ports { dns = 8600 }
domain                  = "example"
http_hosts              = ["proxy.example.com"]
convert_log             = true
raft_snapshot_threshold = 1000
raft_snapshot_interval  = "30s"
raft_trailing_logs      = 500
performance {
  raft_multiplier  = 3
  rpc_hold_timeout = "9s"
}
session_ttl_min    = "5s"
default_query_time = "1m"
max_query_time     = "2m"
autopilot { cleanup_dead_servers = true }
leave_on_interrupt = true
encrypt            = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
retry_interval     = "10s"
reconnect_timeout  = "24h"
backup {
  destination      = "s3://backups/orders?region=eu-west-1"
  interval         = "30m"
  retain_count     = 10
  retain_age       = "720h"
  credentials_file = "/etc/holdfast/credentials"
}
other_datacenters {
  name      = "west"
  addresses = ["10.1.0.1:8501"]
  ca_file   = "/west/ca.crt"
  cert_file = "/west/client.east.crt"
  key_file  = "/west/client.east.key"
}
