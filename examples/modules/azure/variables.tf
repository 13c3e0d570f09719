variable "name" {
  description = "Name of the cluster."
  type        = string

  validation {
    condition     = can(regex("^[a-z]([a-z0-9-]{0,19}[a-z0-9])?$", var.name))
    error_message = "Use up to 21 lowercase letters, digits and hyphens, starting with a letter: the name is part of the names of other resources."
  }
}

variable "resource_group_name" {
  description = "Name of an existing resource group."
  type        = string
}

variable "location" {
  description = "A region with availability zones, such as westeurope."
  type        = string
}

variable "subnet_id" {
  description = "ID of a subnet in that region."
  type        = string
}

variable "nodes" {
  description = "The nodes, by name. size and image_id override the variables; the rest is as in holdfast_cluster."
  type = map(object({
    zone           = string
    size           = optional(string)
    image_id       = optional(string)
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
  default = { a = { zone = "1" }, b = { zone = "2" }, c = { zone = "3" } }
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

variable "node_ranges" {
  description = "IPv4 ranges of client nodes that are not in nodes, such as those of a scale set."
  type        = list(string)
  default     = []
}

variable "read_host_keys" {
  description = "Read the machines' SSH host keys with Run Command. With false, set each node's host_keys or the provider's ssh.record_host_keys."
  type        = bool
  default     = true
}

variable "size" {
  description = "Size of new machines. It must support Premium Storage."
  type        = string
  default     = "Standard_D4s_v5"
}

variable "image" {
  description = "Marketplace image of new machines, with cloud-init."
  type        = object({ publisher = string, offer = string, sku = string, version = optional(string, "latest") })
  default     = { publisher = "Canonical", offer = "ubuntu-24_04-lts", sku = "server" }
}

variable "image_id" {
  description = "ID of your own image, instead of image."
  type        = string
  default     = null
}

variable "trusted_launch" {
  description = "Create machines with Secure Boot and a virtual TPM, which the image must support."
  type        = bool
  default     = true
}

variable "disk_encryption_set_id" {
  description = "ID of the disk encryption set of new disks. Default: Azure's keys."
  type        = string
  default     = null
}

variable "data_disk" {
  description = "Data disk of each server. The type applies to new disks."
  type        = object({ type = optional(string, "Premium_LRS"), size_gb = optional(number, 256), iops = optional(number), throughput = optional(number) })
  default     = {}

  validation {
    condition     = var.data_disk.size_gb >= 10
    error_message = "A data disk needs at least 10 GiB."
  }

  validation {
    condition     = contains(["Premium_LRS", "PremiumV2_LRS", "StandardSSD_LRS", "Standard_LRS"], var.data_disk.type)
    error_message = "Use Premium_LRS, PremiumV2_LRS, StandardSSD_LRS or Standard_LRS: the disk is in one zone, and the machines do not enable Ultra Disks."
  }

  validation {
    condition     = var.data_disk.type == "PremiumV2_LRS" || (var.data_disk.iops == null && var.data_disk.throughput == null)
    error_message = "Only PremiumV2_LRS takes iops and throughput. Use that type, or a larger size_gb for more performance."
  }
}

variable "side_disk" {
  description = "Disk that takes the log's writes while the data disk stalls. It needs a tenth of the data disk's performance."
  type        = object({ type = optional(string, "Premium_LRS"), size_gb = optional(number, 64), iops = optional(number), throughput = optional(number) })
  default     = {}

  validation {
    condition     = var.side_disk.size_gb >= 25
    error_message = "A side disk needs at least 25 GiB."
  }

  validation {
    condition     = contains(["Premium_LRS", "PremiumV2_LRS", "StandardSSD_LRS", "Standard_LRS"], var.side_disk.type)
    error_message = "Use Premium_LRS, PremiumV2_LRS, StandardSSD_LRS or Standard_LRS: the disk is in one zone, and the machines do not enable Ultra Disks."
  }

  validation {
    condition     = var.side_disk.type == "PremiumV2_LRS" || (var.side_disk.iops == null && var.side_disk.throughput == null)
    error_message = "Only PremiumV2_LRS takes iops and throughput. Use that type, or a larger size_gb for more performance."
  }
}

variable "store" {
  description = "The store of each server."
  type        = object({ filesystem = optional(string, "ext4"), attrs = optional(list(string)) })
  default     = {}
  nullable    = false
}

variable "tags" {
  description = "Tags of the resources that support them."
  type        = map(string)
  default     = {}
}
