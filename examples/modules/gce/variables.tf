variable "project" {
  description = "Project of the servers, load balancer, bucket and service account."
  type        = string
}

variable "name" {
  description = "Name of the cluster."
  type        = string

  validation {
    condition     = can(regex("^[a-z]([a-z0-9-]{0,19}[a-z0-9])?$", var.name))
    error_message = "Use up to 21 lowercase letters, digits and hyphens, starting with a letter: the name is part of a service account ID."
  }
}

variable "zones" {
  description = "Three or more zones of one region. The servers are spread across them."
  type        = set(string)

  validation {
    condition     = length(var.zones) >= 3 && length(toset([for zone in var.zones : replace(zone, "/-[a-z]$/", "")])) == 1
    error_message = "List at least three zones of one region: the cluster must survive the loss of a zone, and the load balancer is regional."
  }
}

variable "subnetwork" {
  description = "Name of a subnetwork in that region. Backups need Private Google Access or Cloud NAT on it."
  type        = string
}

variable "host_project" {
  description = "Project of the subnetwork, with Shared VPC."
  type        = string
  default     = null
}

variable "manage_firewall" {
  description = "Create the firewall rules. With false, a network administrator must create them."
  type        = bool
  default     = true
}

variable "client_ranges" {
  description = "Address ranges that may reach the API. Default: the subnetwork's primary range."
  type        = list(string)
  default     = null
}

variable "client_tags" {
  description = "Network tags of further instances that may reach the API."
  type        = list(string)
  default     = null
}

variable "ssh_ranges" {
  description = "Address ranges from which Terraform connects over SSH. Default: IAP's range."
  type        = list(string)
  default     = ["35.235.240.0/20"]
}

variable "os_login_user" {
  description = "OS Login name of the owner of the provider's SSH key, if your organization requires OS Login."
  type        = string
  default     = null
}

variable "os_login" {
  description = "Set to false to disable OS Login on the servers although the project enables it. os_login_user enables it."
  type        = bool
  default     = null
}

variable "block_project_ssh_keys" {
  description = "Ignore the project's SSH keys, which would grant root on the servers. Default: true for a new cluster."
  type        = bool
  default     = null
}

variable "servers" {
  description = "Names of the servers. Add and remove servers in separate applies."
  type        = set(string)
  default     = ["a", "b", "c"]

  validation {
    condition     = length(var.servers) >= 3
    error_message = "A cluster needs at least three servers to survive the loss of one."
  }
}

variable "machine_type" {
  description = "Machine type of the servers."
  type        = string
  default     = "n2-standard-4"
}

variable "image" {
  description = "Path of the servers' image or image family. Default: the provider's."
  type        = string
  default     = null
}

variable "data_disk" {
  description = "Data disk of each server."
  type        = object({ type = optional(string, "pd-ssd"), size_gb = optional(number, 100), iops = optional(number), throughput = optional(number) })
  default     = {}
}

variable "side_disk" {
  description = "Disk that takes the log's writes while the data disk stalls. It needs a tenth of the data disk's performance."
  type        = object({ type = optional(string, "pd-ssd"), size_gb = optional(number, 25), iops = optional(number), throughput = optional(number) })
  default     = {}
}

variable "dns" {
  description = "An existing Cloud DNS zone in the project, and the API's name in it. Default: NAME.holdfast.internal, in a new private zone."
  type        = object({ zone = string, name = string })
  default     = null
}

variable "backup" {
  description = "Bucket and schedule of the backups. Default: the new bucket PROJECT-NAME-backups in the cluster's region. recipients are age public keys."
  type = object({
    bucket       = optional(string)
    location     = optional(string)
    interval     = optional(string, "1h")
    retain_count = optional(number, 30)
    retain_age   = optional(string, "168h")
    recipients   = optional(list(string))
  })
  default = {}
}

variable "restore_from" {
  description = "Backup destination or snapshot from which a new or lost cluster is restored."
  type        = string
  default     = null
}

variable "restore_identity" {
  description = "The age identity that decrypts restore_from."
  type        = string
  default     = null
  ephemeral   = true
}

variable "tls" {
  description = "Arbitrary strings. A change rotates the CA or the servers' certificates."
  type        = object({ ca_rotation = optional(string), certificate_rotation = optional(string) })
  default     = {}
}

variable "settings" {
  description = "Further cluster settings."
  type        = map(string)
  default     = {}

  validation {
    condition     = length(setintersection(keys(var.settings), ["acl.enabled", "acl.default_policy", "acl.restrict_bootstrap"])) == 0
    error_message = "This module always enables ACLs, denies by default and restricts their bootstrap. Grant access with holdfast_acl_policy and holdfast_acl_token."
  }
}

variable "limits" {
  description = "The limits of holdfast_cluster. If applications register with client nodes, set server_checks to \"ttl\": an HTTP or TCP check lets a client send requests from a server."
  type = object({
    server_checks             = optional(string)
    memory                    = optional(string)
    data_quota                = optional(string)
    filter_max_cost           = optional(number)
    http_body_timeout         = optional(string)
    http_max_conns            = optional(number)
    http_max_conns_per_client = optional(number)
    request_limits = optional(object({
      mode              = optional(string)
      read_rate         = optional(number)
      write_rate        = optional(number)
      client_read_rate  = optional(number)
      client_write_rate = optional(number)
    }))
  })
  default = null
}

variable "labels" {
  description = "Labels of the resources that support them."
  type        = map(string)
  default     = {}
}

variable "deletion_protection" {
  description = "Refuse to destroy the cluster."
  type        = bool
  default     = true
}
