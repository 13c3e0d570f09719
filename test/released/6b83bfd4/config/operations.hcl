# The keys that 0.4.0 added, or that had no effect before.
node                  = "a.example"
server                = true
bind_addr             = "10.0.0.1"
data_dir              = "/data/1"
bootstrap_expect      = 3
allow_plaintext       = true
check_update_interval = "30s"
retry_join = [
  "provider=aws tag_key=role tag_value=server region=eu-west-1 addr_type=private_v4",
  "provider=aws service=ecs tag_key=role tag_value=server ecs_cluster=orders ecs_family=holdfast",
  "provider=azure subscription_id=00000000-0000-4000-8000-00000000000d tag_name=role tag_value=server",
  "provider=azure subscription_id=00000000-0000-4000-8000-00000000000d resource_group=orders vm_scale_set=servers",
]
log_json             = true
log_file             = "/var/log/holdfast/"
log_rotate_bytes     = 1048576
log_rotate_duration  = "12h"
log_rotate_max_files = 7
telemetry {
  statsd_address   = "127.0.0.1:8125"
  statsite_address = "192.0.2.6:8125"
}
