# A cluster on Compute Engine: one node in each of three regions, so that it survives the outage of one.

terraform {
  required_providers {
    holdfast = {
      source = "holdfastdb/holdfast"
    }
  }
}

variable "project" {
  description = "Project for the machines and disks."
  type        = string
}

variable "name" {
  description = "Name of the cluster, unique within the project."
  type        = string
  default     = "orders"
}

variable "zones" {
  description = "Zone of each node, by node name."
  type        = map(string)
  default     = { a = "us-east4-a", b = "us-west2-b", c = "us-central1-c" }
}

variable "network" {
  description = "Name or path of the network. It needs a subnetwork in each region."
  type        = string
  default     = "default"
}

variable "machine_type" {
  description = "Machine type of the nodes."
  type        = string
  default     = "n2-standard-4"
}

variable "image" {
  description = "Path of the image that the machines boot."
  type        = string
  default     = "projects/debian-cloud/global/images/family/debian-12"
}

variable "data" {
  description = "The disk of each store: type, size, and provisioned performance if the type supports it. The type ssd follows the machine series."
  type        = object({ type = string, size_gb = number, iops = optional(number), throughput = optional(number) })
  default     = { type = "ssd", size_gb = 100 }
}

variable "stores" {
  description = "Number of data disks per node. With one, the log fails over to a side disk; with more, to the next store."
  type        = number
  default     = 1
}

variable "filesystem" {
  description = "File system of the stores: ext4 or xfs."
  type        = string
  default     = "ext4"
}

variable "labels" {
  description = "Labels of machines and disks."
  type        = map(string)
  default     = {}
}

variable "ssh_via" {
  description = "How Terraform reaches the machines: iap (needs gcloud), external, jump or internal. All but iap need ssh_ranges."
  type        = string
  default     = "iap"
}

variable "external_addresses" {
  description = "Give the machines external addresses, which Terraform then uses for SSH regardless of ssh_via."
  type        = bool
  default     = false
}

variable "ssh_ranges" {
  description = "Address ranges from which Terraform connects over SSH."
  type        = list(string)
  default     = null
}

variable "os_login_user" {
  description = "OS Login name of the SSH key's owner, such as sa_1234567890. Setting it enables OS Login."
  type        = string
  default     = null
}

variable "kms_key" {
  description = "Global or multi-regional Cloud KMS key that encrypts the disks."
  type        = string
  default     = null
}

variable "private_key_file" {
  description = "Path of the SSH private key. Default: HOLDFAST_SSH_PRIVATE_KEY, then the ssh-agent."
  type        = string
  default     = null
}

variable "deletion_protection" {
  description = "Refuse to destroy the cluster."
  type        = bool
  default     = true
}

provider "holdfast" {
  ssh = { private_key_file = var.private_key_file }
}

resource "holdfast_cluster" "this" {
  name = var.name

  gce = {
    project            = var.project
    network            = var.network
    machine_type       = var.machine_type
    image              = var.image
    labels             = var.labels
    external_addresses = var.external_addresses
    ssh_via            = var.external_addresses ? null : var.ssh_via
    ssh_ranges         = var.ssh_ranges
    os_login           = var.os_login_user != null ? true : null
    user               = var.os_login_user
    kms_key            = var.kms_key
  }

  nodes = { for node, zone in var.zones : node => { zone = zone } }

  stores    = [for i in range(var.stores) : { disk = var.data, filesystem = var.filesystem, attrs = ["store${i + 1}"] }]
  side_disk = { type = "ssd", size_gb = 25 }

  deletion_protection = var.deletion_protection
}

output "endpoints" {
  description = "HTTPS API of each node, by node name. It requires a client certificate."
  value       = holdfast_cluster.this.endpoints
}

output "location" {
  description = "The location argument of data sources and keys, and the ID for terraform import."
  value       = holdfast_cluster.this.location
}
