# Generated from the schema of holdfast_cluster by make generate. Do not edit.
#
# The module passes these variables to the cluster unchanged. The provider documents and checks their values:
# https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/docs/resources/cluster.md#schema

variable "addresses" {
  description = "Listen addresses, for clusters with `ssh` or `gce`."
  type = object({
    dns   = optional(string)
    http  = optional(string)
    https = optional(string)
  })
  default = null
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
  type = object({
    allow_tls = optional(bool)
    cert_ttl  = optional(string)
  })
  default = null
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
  type = object({
    a_record_limit                  = optional(number)
    allow_stale                     = optional(bool)
    cache_max_age                   = optional(string)
    disable_compression             = optional(bool)
    enable_additional_node_meta_txt = optional(bool)
    enable_truncate                 = optional(bool)
    max_stale                       = optional(string)
    node_ttl                        = optional(string)
    only_passing                    = optional(bool)
    recursor_strategy               = optional(string)
    recursor_timeout                = optional(string)
    service_ttl                     = optional(map(string))
    soa = optional(object({
      expire  = optional(number)
      min_ttl = optional(number)
      refresh = optional(number)
      retry   = optional(number)
    }))
    udp_answer_limit = optional(number)
    use_cache        = optional(bool)
  })
  default = null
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
  type = object({
    response_headers = optional(map(string))
  })
  default = null
}

variable "http_hosts" {
  description = "Host names that clients may use for the plain HTTP API, such as that of a proxy or tunnel."
  type        = list(string)
  default     = null
}

variable "leader_placement" {
  description = "Which server leads."
  type = object({
    mode               = optional(string)
    preferred_locality = optional(string)
  })
  default = null
}

variable "limits" {
  description = "Limits on memory, data, connections and request rates."
  type = object({
    data_quota                = optional(string)
    filter_max_cost           = optional(number)
    http_body_timeout         = optional(string)
    http_max_conns            = optional(number)
    http_max_conns_per_client = optional(number)
    kv_max_value_size         = optional(number)
    memory                    = optional(string)
    request_limits = optional(object({
      client_read_rate  = optional(number)
      client_write_rate = optional(number)
      mode              = optional(string)
      read_rate         = optional(number)
      write_rate        = optional(number)
    }))
    server_checks   = optional(string)
    txn_max_req_len = optional(number)
  })
  default = null
}

variable "log" {
  description = "Logging configuration of the engines."
  type = object({
    buffering = optional(object({
      flush_trigger_size = optional(string)
      max_buffer_size    = optional(string)
      max_staleness      = optional(string)
    }))
    level = optional(string)
  })
  default = null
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
  type = list(object({
    address        = optional(string)
    channels       = optional(string)
    facility       = optional(string)
    filter         = optional(string)
    format         = optional(string)
    max_file_size  = optional(string)
    max_group_size = optional(string)
    name           = string
    net            = optional(string)
    timeout        = optional(string)
    type           = string
  }))
  default = null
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
  type = list(object({
    addresses = list(string)
    ca_file   = optional(string)
    cert_file = optional(string)
    key_file  = optional(string)
    name      = string
  }))
  default = null
}

variable "performance" {
  description = "Raft timing and request handling."
  type = object({
    http_fast_path   = optional(bool)
    raft_multiplier  = optional(number)
    rpc_hold_timeout = optional(string)
  })
  default = null
}

variable "provision" {
  description = "With `ssh` and `gce`: steps that run on the machines as root, in order, before disks and engines are set up."
  type = list(object({
    backoff = optional(string)
    except  = optional(list(string))
    file = optional(object({
      content     = optional(string)
      group       = optional(string)
      mode        = optional(string)
      owner       = optional(string)
      path        = string
      secret_vars = optional(map(string))
      template    = optional(string)
      vars        = optional(map(string))
    }))
    name         = string
    only         = optional(list(string))
    pause_before = optional(string)
    retries      = optional(number)
    shell = optional(object({
      dir              = optional(string)
      env              = optional(map(string))
      inline           = optional(list(string))
      script           = optional(string)
      secret_env       = optional(map(string))
      user             = optional(string)
      valid_exit_codes = optional(list(number))
    }))
    then    = optional(string)
    timeout = optional(string)
  }))
  default = null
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
  type = object({
    backend = optional(string)
    boltdb = optional(object({
      no_freelist_sync = optional(bool)
    }))
    disable_log_cache = optional(bool)
    verification = optional(object({
      enabled  = optional(bool)
      interval = optional(string)
    }))
    wal = optional(object({
      segment_size_mb = optional(number)
    }))
  })
  default = null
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
  description = "How a new version is rolled out."
  type = object({
    keep_level = optional(bool)
  })
  default = null
}

variable "server" {
  description = "Whether a node leaves the cluster when it receives a stop signal, as in Consul."
  type = object({
    leave_on_terminate      = optional(bool)
    rejoin_after_leave      = optional(bool)
    skip_leave_on_interrupt = optional(bool)
  })
  default = null
}

variable "session_ttl_min" {
  description = "Minimum TTL of a session."
  type        = string
  default     = null
}

variable "telemetry" {
  description = "Names and selection of metrics, and their StatsD receivers."
  type = object({
    disable_hostname = optional(bool)
    dogstatsd_addr   = optional(string)
    dogstatsd_tags   = optional(list(string))
    filter_default   = optional(bool)
    metrics_prefix   = optional(string)
    prefix_filter    = optional(list(string))
    statsd_address   = optional(string)
    statsite_address = optional(string)
  })
  default = null
}

variable "timeouts" {
  description = " ."
  type = object({
    create = optional(string)
    delete = optional(string)
    update = optional(string)
  })
  default = null
}

variable "tls" {
  description = "TLS configuration."
  type = object({
    ca_certificates      = optional(string)
    ca_rotation          = optional(string)
    certificate_rotation = optional(string)
    hosts                = optional(list(string))
  })
  default = {}
}

variable "tls_certificates" {
  description = "Certificate and key of each node, by name, issued by a CA in `tls.ca_certificates`."
  type = map(object({
    certificate = string
    private_key = string
  }))
  default   = null
  ephemeral = true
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
  type = object({
    mode = optional(string)
  })
  default = { mode = "side-disk" }
}
