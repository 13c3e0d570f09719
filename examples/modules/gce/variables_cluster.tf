# Generated from the schema of holdfast_cluster by make generate. Do not edit.
#
# The module passes these variables to the cluster unchanged. The provider documents and checks their values:
# https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/docs/resources/cluster.md#schema

variable "addresses" {
  description = "Listen addresses, for clusters with `ssh` or `gce`."
  type        = any
  default     = null
}

variable "allow_plaintext" {
  description = "Allow `addresses.http` and `addresses.dns` beyond loopback."
  type        = bool
  default     = null
}

variable "alt_domain" {
  description = "Second domain with the same names."
  type        = string
  default     = null
}

variable "auto_encrypt" {
  description = "Certificates for client nodes that are not in `nodes`, such as those of an autoscaled group."
  type        = any
  default     = null
}

variable "binary" {
  description = "Path of the `holdfast` binary for agents and engines."
  type        = string
  default     = null
}

variable "binary_version" {
  description = "Pins the version that the nodes run, such as `0.6.0`, so that a new provider alone restarts nothing."
  type        = string
  default     = null
}

variable "check_update_interval" {
  description = "Average delay until the catalog receives the new output of a health check whose status is unchanged."
  type        = string
  default     = null
}

variable "datacenter" {
  description = "Name of the datacenter, which clients use in `?dc=` and in DNS names."
  type        = string
  default     = null
}

variable "default_query_time" {
  description = "Wait time of a blocking query that specifies none."
  type        = string
  default     = null
}

variable "deletion_protection" {
  description = "While `true` (the default), a plan or apply that would destroy the cluster fails."
  type        = bool
  default     = true
}

variable "dns_config" {
  description = "TTLs, response sizes and consistency of DNS."
  type        = any
  default     = null
}

variable "dns_token" {
  description = "Secret of the ACL token with which every node answers DNS queries, a UUID."
  type        = string
  default     = null
  ephemeral   = true
}

variable "dns_token_version" {
  description = "Arbitrary string that identifies `dns_token`."
  type        = string
  default     = null
}

variable "domain" {
  description = "Domain of the names that `ports.dns` serves."
  type        = string
  default     = null
}

variable "enable_agent_tls_for_checks" {
  description = "Health checks trust the CAs of the cluster instead of the system's, and present the certificate of their node."
  type        = bool
  default     = null
}

variable "enable_debug" {
  description = "Serve Go profiles at `/debug/pprof/` even if ACLs are disabled."
  type        = bool
  default     = null
}

variable "gossip_key" {
  description = "Key that encrypts gossip, from `holdfast keygen`."
  type        = string
  default     = null
  ephemeral   = true
}

variable "gossip_key_version" {
  description = "Arbitrary string that identifies `gossip_key`."
  type        = string
  default     = null
}

variable "http_config" {
  description = "Responses of the HTTP API."
  type        = any
  default     = null
}

variable "http_hosts" {
  description = "Host names that clients may use for the plain HTTP API, such as that of a proxy or tunnel."
  type        = list(string)
  default     = null
}

variable "leader_placement" {
  description = "Which server leads."
  type        = any
  default     = null
}

variable "limits" {
  description = "Limits on memory, data, connections and request rates."
  type        = any
  default     = null
}

variable "log" {
  description = "Logging configuration of the engines."
  type        = any
  default     = null
}

variable "log_file" {
  description = "File that also receives the log, as in Consul."
  type        = string
  default     = null
}

variable "log_json" {
  description = "Write JSON to standard error and `log_file`."
  type        = bool
  default     = null
}

variable "log_rotate_bytes" {
  description = "Size at which `log_file` is rotated."
  type        = number
  default     = null
}

variable "log_rotate_duration" {
  description = "Period after which `log_file` is rotated."
  type        = string
  default     = null
}

variable "log_rotate_max_files" {
  description = "Number of rotated files of `log_file` to keep, or `-1` for none."
  type        = number
  default     = null
}

variable "log_sinks" {
  description = "Additional destinations for the engine log or the audit log."
  type        = any
  default     = null
}

variable "max_query_time" {
  description = "Maximum wait time of a blocking query."
  type        = string
  default     = null
}

variable "moved_to_pool" {
  description = "Client nodes that keep running when they are removed from `nodes`, because a pool takes them over."
  type        = list(string)
  default     = null
}

variable "node_meta" {
  description = "Metadata of every node in the catalog."
  type        = map(string)
  default     = null
}

variable "observer_keys" {
  description = "SSH public keys for drift checks, with `ssh` or `gce`."
  type        = list(string)
  default     = null
}

variable "other_datacenters" {
  description = "Other clusters, to which requests with `?dc=` are forwarded."
  type        = any
  default     = null
}

variable "performance" {
  description = "Raft timing and request handling."
  type        = any
  default     = null
}

variable "provision" {
  description = "With `ssh` and `gce`: steps that run on the machines as root, in order, before disks and engines are set up."
  type        = any
  default     = null
}

variable "provision_secrets" {
  description = "Secrets for the provisioning steps, by name, referenced in `secret_env` and `secret_vars`."
  type        = map(string)
  default     = null
  ephemeral   = true
}

variable "provision_secrets_version" {
  description = "Arbitrary string or number."
  type        = string
  default     = null
}

variable "raft_logstore" {
  description = "Storage of the raft log, with Consul's names."
  type        = any
  default     = null
}

variable "raft_snapshot_interval" {
  description = "How often raft checks whether a snapshot is due."
  type        = string
  default     = null
}

variable "raft_snapshot_threshold" {
  description = "Number of log entries between two raft snapshots."
  type        = number
  default     = null
}

variable "raft_trailing_logs" {
  description = "Number of log entries that are kept after a snapshot."
  type        = number
  default     = null
}

variable "reboot_trigger" {
  description = "With `ssh` or `gce`: an arbitrary string, such as a date."
  type        = string
  default     = null
}

variable "reconnect_timeout" {
  description = "How long a failed node remains in the gossip pool."
  type        = string
  default     = null
}

variable "recursors" {
  description = "DNS servers that receive queries for other domains, as `host` or `host:port`."
  type        = list(string)
  default     = null
}

variable "restore_from" {
  description = "The data of a new cluster: a backup destination (`gs://`, `s3://` or `file://`), from which a server restores the newest intact backup, or the path of a snapshot where Terraform runs."
  type        = string
  default     = null
}

variable "restore_identity" {
  description = "The age identity that decrypts `restore_from`: the contents of a file from `age-keygen`, with one or more keys."
  type        = string
  default     = null
  ephemeral   = true
}

variable "restore_keep_acls" {
  description = "Ignore the ACL tokens, policies and roles in `restore_from`, so that the source cluster's tokens do not work in this one."
  type        = bool
  default     = null
}

variable "retry_interval" {
  description = "Maximum time between two attempts to join the gossip pool."
  type        = string
  default     = null
}

variable "rollout" {
  description = "How a change is rolled out to the servers."
  type        = any
  default     = null
}

variable "server" {
  description = "Whether a node leaves the cluster when it receives a stop signal, as in Consul."
  type        = any
  default     = null
}

variable "session_ttl_min" {
  description = "Minimum TTL of a session."
  type        = string
  default     = null
}

variable "telemetry" {
  description = "Names and selection of metrics, and their StatsD receivers."
  type        = any
  default     = null
}

variable "timeouts" {
  description = " ."
  type        = any
  default     = null
}

variable "tls" {
  description = "TLS configuration."
  type        = any
  default     = {}
}

variable "tls_certificates" {
  description = "Certificate and key of each node, by name, issued by a CA in `tls.ca_certificates`."
  type        = any
  default     = null
  ephemeral   = true
}

variable "tls_min_version" {
  description = "Oldest TLS version that HTTPS accepts."
  type        = string
  default     = null
}

variable "verify_incoming" {
  description = "Require a client certificate for HTTPS."
  type        = bool
  default     = null
}

variable "wal_failover" {
  description = "Failover of the raft log: while its disk stalls, the log writes to another disk, and fails back when its own is healthy again."
  type        = any
  default     = { mode = "side-disk" }
}
