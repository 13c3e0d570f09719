# The keys that 0.3.0 added, or that had no effect before.
node_name                   = "a"
bind_addr                   = "10.0.0.1"
data_dir                    = "/data/1"
bootstrap                   = true
enable_agent_tls_for_checks = true
enable_local_script_checks  = true
tls {
  defaults {
    ca_file   = "/certs/ca.pem"
    cert_file = "/certs/server.pem"
    key_file  = "/certs/server-key.pem"
  }
  https {
    tls_min_version   = "TLSv1_2"
    tls_cipher_suites = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"
  }
  internal_rpc {
    verify_incoming        = true
    verify_outgoing        = true
    verify_server_hostname = true
  }
}
auto_encrypt {
  allow_tls   = true
  ca_key_file = "/certs/signer.pem"
}
acl {
  enabled                = true
  enable_key_list_policy = true
  tokens {
    agent                            = "00000000-0000-4000-8000-00000000000b"
    config_file_service_registration = "00000000-0000-4000-8000-00000000000c"
  }
}
autopilot {
  last_contact_threshold = "5s"
  max_trailing_logs      = 500
}
dns_config {
  use_cache     = false
  cache_max_age = "30s"
}
http_config {
  use_cache        = false
  response_headers = { "Access-Control-Allow-Origin" = "https://app.example.com" }
}
limits {
  kv_max_value_size = 786432
  txn_max_req_len   = 1048576
}
telemetry {
  metrics_prefix   = "consul"
  prefix_filter    = ["+consul.raft.apply", "-consul.raft"]
  filter_default   = false
  disable_hostname = true
}
