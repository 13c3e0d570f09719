# A client node that obtains its certificate from the servers, with services, checks and watches.
server                      = false
node_name                   = "web-2"
data_dir                    = "/var/lib/holdfast-client"
bind_addr                   = "10.0.1.2"
retry_join                  = ["10.0.0.1"]
ca_file                     = "/certs/ca.crt"
advertise_reconnect_timeout = "10m"
enable_local_script_checks  = true
node_meta { rack = "7" }
auto_encrypt {
  tls        = true
  token_file = "/etc/holdfast/enroll-token"
}
service {
  name = "web"
  port = 80
  check {
    http     = "http://127.0.0.1/health"
    interval = "10s"
  }
}
check {
  name     = "disk"
  args     = ["/usr/local/bin/check-disk"]
  interval = "1m"
}
watches = [{ type = "key", key = "web/config", args = ["/usr/local/bin/reload"] }]
