# A client node in front of Consul's agent, which requests more names for its certificate.
server     = false
node_name  = "web-3"
data_dir   = "/var/lib/holdfast-client"
bind_addr  = "10.0.1.3"
retry_join = ["10.0.0.1"]
ca_file    = "/certs/ca.crt"
ports {
  server = 18300
  http   = 18500
  dns    = 18600
}
auto_encrypt {
  tls        = true
  token_file = "/etc/holdfast/enroll-token"
  dns_san    = ["web.example.com"]
  ip_san     = ["10.0.1.30"]
}
consul_agent {
  data_dir     = "/opt/consul"
  http_address = "127.0.0.1:8500"
  dns_address  = "127.0.0.1:8600"
  token_file   = "/etc/holdfast/consul-token"
}
