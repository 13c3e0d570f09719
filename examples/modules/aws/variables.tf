variable "name" {
  description = "Name of the cluster."
  type        = string

  validation {
    condition     = can(regex("^[a-z]([a-z0-9-]{0,19}[a-z0-9])?$", var.name))
    error_message = "Use up to 21 lowercase letters, digits and hyphens, starting with a letter: the name is part of the names of other resources."
  }
}

variable "vpc_id" {
  description = "ID of the VPC."
  type        = string
}

variable "subnets" {
  description = "ID of a subnet of that VPC in each zone, by the zone's name. Backups need a route to S3: a gateway endpoint or a NAT gateway."
  type        = map(string)
}

variable "nodes" {
  description = "The nodes, by name. zone is a key of subnets. ami and instance_type override the variables; the rest is as in holdfast_cluster."
  type = map(object({
    zone           = string
    ami            = optional(string)
    instance_type  = optional(string)
    server         = optional(bool, true)
    voter          = optional(bool)
    host_keys      = optional(list(string))
    replace_store  = optional(string)
    reboot_trigger = optional(string)
    raft_logstore = optional(object({
      backend           = optional(string)
      disable_log_cache = optional(bool)
      boltdb            = optional(object({ no_freelist_sync = optional(bool) }))
      verification      = optional(object({ enabled = optional(bool), interval = optional(string) }))
      wal               = optional(object({ segment_size_mb = optional(number) }))
    }))
  }))
}

variable "public_keys" {
  description = "SSH public keys that may log in, including that of the provider's private key. They apply to new machines."
  type        = list(string)

  validation {
    condition     = length(var.public_keys) > 0
    error_message = "List at least the public key of the provider's SSH key."
  }
}

variable "user" {
  description = "User to log in as, which is created with the machine. Do not change it later."
  type        = string
  default     = "ops"
}

variable "ssh_ranges" {
  description = "IPv4 ranges from which Terraform or its jump host connects over SSH."
  type        = list(string)

  validation {
    condition     = length(var.ssh_ranges) > 0
    error_message = "List at least one range: Terraform sets up the machines over SSH."
  }
}

variable "client_ranges" {
  description = "IPv4 ranges that may reach the API and load_balancer.health_port. Include the servers of other datacenters."
  type        = list(string)
}

variable "dns_ranges" {
  description = "IPv4 ranges that may reach ports.dns. Also set addresses.dns and allow_plaintext."
  type        = list(string)
  default     = []
}

variable "egress_ranges" {
  description = "IPv4 ranges that the machines may reach, besides each other and S3: for packages, health checks and log sinks."
  type        = list(string)
  default     = ["0.0.0.0/0"]
}

variable "instance_type" {
  description = "Instance type of new machines. It must be built on the Nitro System."
  type        = string
  default     = "m7i.xlarge"
}

variable "ami" {
  description = "Image of new machines, with cloud-init. Default: the latest Ubuntu 24.04 for amd64."
  type        = string
  default     = null
}

variable "kms_key" {
  description = "ARN of the KMS key of new volumes. Default: the account's default key for EBS."
  type        = string
  default     = null
}

variable "data_disk" {
  description = "Data disk of each server."
  type        = object({ type = optional(string, "gp3"), size_gb = optional(number, 100), iops = optional(number), throughput = optional(number) })
  default     = {}

  validation {
    condition     = var.data_disk.size_gb >= 10
    error_message = "A data disk needs at least 10 GiB."
  }
}

variable "side_disk" {
  description = "Disk that takes the log's writes while the data disk stalls. It needs a tenth of the data disk's performance."
  type        = object({ type = optional(string, "gp3"), size_gb = optional(number, 25), iops = optional(number), throughput = optional(number) })
  default     = {}

  validation {
    condition     = var.side_disk.size_gb >= 25
    error_message = "A side disk needs at least 25 GiB."
  }
}

variable "store" {
  description = "The store of each server."
  type        = object({ filesystem = optional(string, "ext4"), attrs = optional(list(string)) })
  default     = {}
  nullable    = false
}

variable "backup" {
  description = "Bucket and schedule of the backups. Default: a new bucket with a generated name. recipients are age public keys."
  type = object({
    bucket       = optional(string)
    interval     = optional(string, "1h")
    retain_count = optional(number, 30)
    retain_age   = optional(string, "168h")
    recipients   = optional(list(string))

    allow_unencrypted = optional(bool)
  })
  default = {}
}

variable "restore_bucket" {
  description = "Name of another bucket that the servers may read, for restore_from."
  type        = string
  default     = null
}

variable "permissions_boundary" {
  description = "ARN of the permissions boundary of the servers' role, if your account requires one. It must allow access to the backups."
  type        = string
  default     = null
}

variable "tags" {
  description = "Tags of the resources that support them."
  type        = map(string)
  default     = {}
}
