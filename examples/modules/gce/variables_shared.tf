# This file is the same in the modules for Compute Engine, AWS and Azure.

variable "ports" {
  description = "Ports of every node. Only dns can be changed after creation."
  type        = object({ server = optional(number, 8300), http = optional(number, 8500), https = optional(number, 8501), dns = optional(number) })
  default     = {}
  nullable    = false
}

variable "settings" {
  description = "Further cluster settings."
  type        = map(string)
  default     = {}
  nullable    = false

  validation {
    condition     = length(setintersection(keys(var.settings), ["acl.enabled", "acl.default_policy", "acl.restrict_bootstrap"])) == 0
    error_message = "This module always enables ACLs, denies by default and restricts their bootstrap. Grant access with holdfast_acl_policy and holdfast_acl_token."
  }
}
