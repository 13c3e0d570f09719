variable "project" {
  description = "Project of the machines, their service account and their secret."
  type        = string
}

variable "name" {
  description = "Name of the group. Its machines and nodes are named NAME-xxxx, and its token may enroll every such name."
  type        = string

  validation {
    condition     = can(regex("^[a-z]([a-z0-9-]{0,19}[a-z0-9])?$", var.name))
    error_message = "Use up to 21 lowercase letters, digits and hyphens, starting with a letter: the name is part of a service account ID."
  }
}

variable "cluster" {
  description = "The cluster: the module for Compute Engine as a whole, or these attributes of a holdfast_cluster."
  type        = object({ location = string, cluster_id = string, ca_certificate = string, endpoints = map(string) })

  validation {
    condition     = var.cluster.ca_certificate != null
    error_message = "The cluster must use TLS."
  }
}

variable "cluster_name" {
  description = "Name of the cluster. Do not take it from the cluster's resource, which would inherit create_before_destroy from the instance template."
  type        = string
}

variable "zones" {
  description = "Zones of one region, across which the machines are spread."
  type        = set(string)

  validation {
    condition     = length(toset([for zone in var.zones : replace(zone, "/-[a-z]$/", "")])) == 1
    error_message = "List at least one zone, and only zones of one region."
  }
}

variable "subnetwork" {
  description = "Name or link of a subnetwork in that region and in the cluster's network. It needs Private Google Access or Cloud NAT."
  type        = string
}

variable "image" {
  description = "Image with your application, gcloud and /usr/local/bin/holdfast, such as that of a holdfast_image."
  type        = string
}

variable "token" {
  description = "Secret of the ACL token with which the machines request certificates: a new UUID."
  type        = string
  ephemeral   = true
}

variable "gossip_key" {
  description = "The cluster's gossip key, if it has one. It is stored with the token."
  type        = string
  default     = ""
  nullable    = false
  ephemeral   = true
}

variable "token_version" {
  description = "Increase it together with a new token, also to store a new gossip_key. Running machines fetch the token every hour."
  type        = number
  default     = 1
}

variable "machine_type" {
  description = "Machine type."
  type        = string
  default     = "e2-small"
}

variable "kms_key" {
  description = "Cloud KMS key in the group's region for the disks and the secret. The service agents of Compute Engine and Secret Manager must be allowed to use it."
  type        = string
  default     = null
}

variable "min_size" {
  description = "Minimum number of machines."
  type        = number
  default     = 2
}

variable "max_size" {
  description = "Number of machines up to which the group grows with their CPU utilization. Default: min_size."
  type        = number
  default     = null
}

variable "config" {
  description = "Further keys of the engine's configuration, such as domain or node_meta. They are readable in the instance metadata."
  type        = any
  default     = {}
  nullable    = false
}

variable "named_ports" {
  description = "Ports of your application by name, for a backend service."
  type        = map(number)
  default     = {}
  nullable    = false
}

variable "labels" {
  description = "Labels of the machines, their disks and the secret."
  type        = map(string)
  default     = {}
  nullable    = false
}

variable "tags" {
  description = "Further network tags of the machines."
  type        = list(string)
  default     = []
  nullable    = false
}

variable "metadata" {
  description = "Further metadata of the machines. By default, they refuse the project's SSH keys."
  type        = map(string)
  default     = {}
  nullable    = false

  validation {
    condition     = !contains(keys(var.metadata), "startup-script")
    error_message = "The module's startup script starts the node. Start your application with a systemd unit in the image."
  }
}
