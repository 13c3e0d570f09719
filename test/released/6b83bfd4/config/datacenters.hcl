# The keys that 0.5.0 added, or that had no effect before.
node_name          = "a"
server             = true
bind_addr          = "10.0.0.1"
data_dir           = "/data/1"
bootstrap_expect   = 3
allow_plaintext    = true
retry_join         = ["provider=gce project_name=acme-prod label_key=role label_value=server"]
retry_join_wan     = ["192.0.2.7"]
start_join_wan     = ["192.0.2.8:8302"]
serf_wan           = "10.0.0.1"
advertise_addr_wan = "192.0.2.1"
ports {
  serf_wan = 8302
}
telemetry {
  dogstatsd_addr = "127.0.0.1:8125"
  dogstatsd_tags = ["env:prod"]
}
