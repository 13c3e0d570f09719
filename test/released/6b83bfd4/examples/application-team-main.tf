terraform {
  required_version = ">= 1.11"
  required_providers {
    holdfast = { source = "holdfastdb/holdfast" }
  }
}

variable "connection_info" {
  description = "The output connection of ../platform."
  type        = object({ endpoints = map(string), ca_certificate = string, certificate = string })
}

variable "client_key" {
  type      = string
  ephemeral = true
}

variable "token" {
  type      = string
  ephemeral = true
}

variable "password" {
  type      = string
  ephemeral = true
}

variable "password_version" {
  default = 1
}

provider "holdfast" {
  api = {
    endpoints          = var.connection_info.endpoints
    ca_certificate     = var.connection_info.ca_certificate
    client_certificate = var.connection_info.certificate
    client_key         = var.client_key
    token              = var.token
  }
}

resource "holdfast_kv" "limit" {
  key   = "orders/config/limit"
  value = "250"
}

resource "holdfast_kv" "password" {
  key              = "orders/password"
  value_wo         = var.password
  value_wo_version = var.password_version
}

data "holdfast_kv_prefix" "config" {
  prefix     = "orders/config/"
  depends_on = [holdfast_kv.limit]
}

output "config" {
  value = data.holdfast_kv_prefix.config.values
}
