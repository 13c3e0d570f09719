# A Consul server's configuration.
datacenter       = "dc1"
server           = true
node_name        = "consul-1"
bind_addr        = "127.0.0.1"
client_addr      = "127.0.0.1"
data_dir         = "/opt/consul"
bootstrap_expect = 1
encrypt          = "secret"
acl { enabled = true }
ports {
  http   = 8500
  server = 8300
  dns    = 8600
}
raft_logstore { backend = "boltdb" }
