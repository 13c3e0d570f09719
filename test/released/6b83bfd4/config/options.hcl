# The server keys that 0.2.0 added.
node_name        = "a.example"
bind_addr        = "10.0.0.1"
client_addr      = "127.0.0.1 172.17.0.1"
certs_dir        = "/certs"
data_dir         = "/data/1"
pid_file         = "/run/holdfast/holdfast.pid"
bootstrap_expect = 3
retry_join       = ["10.0.0.2"]
allow_plaintext  = true
enable_debug     = true
addresses { http = "127.0.0.1 unix:///run/holdfast/http.sock" }
unix_sockets { mode = "0660" }
ports {
  dns      = 8600
  serf_lan = 8301
}
alt_domain = "example"
recursors  = ["192.0.2.53", "192.0.2.54:5353"]
dns_config {
  allow_stale                     = false
  max_stale                       = "5s"
  node_ttl                        = "10s"
  service_ttl                     = { "*" = "5s", "db" = "1s" }
  only_passing                    = true
  udp_answer_limit                = 5
  enable_truncate                 = true
  a_record_limit                  = 8
  disable_compression             = true
  enable_additional_node_meta_txt = false
  recursor_timeout                = "3s"
  recursor_strategy               = "random"
  soa {
    refresh = 1800
    retry   = 300
    expire  = 43200
    min_ttl = 5
  }
}
auto_encrypt {
  allow_tls = true
  cert_ttl  = "24h"
}
acl {
  enabled                  = true
  default_policy           = "deny"
  down_policy              = "deny"
  enable_token_persistence = true
  tokens {
    initial_management = "00000000-0000-4000-8000-00000000000a"
    default            = "00000000-0000-4000-8000-00000000000b"
    dns                = "00000000-0000-4000-8000-00000000000c"
    agent_recovery     = "00000000-0000-4000-8000-00000000000d"
  }
}
http_config {
  block_endpoints       = ["/v1/event"]
  allow_write_http_from = ["10.0.0.0/8"]
}
performance { http_fast_path = false }
autopilot {
  cleanup_dead_servers      = false
  server_stabilization_time = "20s"
}
limits {
  memory                    = "4GiB"
  data_quota                = "1GiB"
  http_max_conns            = 4096
  http_max_conns_per_client = 200
  http_body_timeout         = "10s"
  filter_max_cost           = 500
  server_checks             = "ttl"
  request_limits {
    mode              = "enforcing"
    read_rate         = 10000
    write_rate        = 1000
    client_read_rate  = 1000
    client_write_rate = 100
  }
}
load_balancer {
  address     = "10.0.0.100"
  health_port = 8502
}
leader_placement {
  mode               = "auto"
  preferred_locality = "region=us-east4"
}
backup {
  destination = "file:///backups"
  recipients  = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
}
