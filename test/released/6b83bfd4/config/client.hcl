# A client node, with Consul's tls block.
server             = false
node_name          = "web-1"
data_dir           = "/var/lib/holdfast-client"
bind_addr          = "10.0.1.1"
retry_join         = ["10.0.0.1", "10.0.0.2"]
leave_on_terminate = false
tls {
  defaults {
    ca_file   = "/certs/ca.crt"
    cert_file = "/certs/node.crt"
    key_file  = "/certs/node.key"
  }
  https { verify_incoming = false }
}
