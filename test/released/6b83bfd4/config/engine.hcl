# Every key that an engine knew.
node_name = "a"
node_id   = "b1946ac9-2f5e-4a5f-8a11-7c1d8a1b2c3d"
cluster {
  name = "orders"
  id   = "6f2d1c9e-7a53-4c1e-9a55-0f5b3d1c2e4f"
}
bind_addr      = "127.0.0.1"
advertise_addr = "127.0.0.1"
addresses { http = "127.0.0.1" }
ports {
  server = 18300
  http   = 18500
  https  = 18501
}
server = true
servers = [
  { name = "a", address = "127.0.0.1:18300" },
  { name = "b", address = "127.0.0.2:18300", voter = false },
]
stores = [{ path = "/data/1", id = "0f8fad5b-d9cb-469f-a165-70867728950e", attrs = ["ssd", "nvme"] }]
raft_logstore {
  backend           = "wal"
  disable_log_cache = true
  verification {
    enabled  = true
    interval = "30s"
  }
  wal { segment_size_mb = 16 }
}
wal_failover            = "path=/side,prev_path=/old"
log_level               = "debug"
log_config_file         = "/etc/holdfast/logs.yaml"
leave_on_terminate      = true
skip_leave_on_interrupt = false
rejoin_after_leave      = true
