terraform {
  required_version = ">= 1.11"

  required_providers {
    azurerm = {
      source  = "hashicorp/azurerm"
      version = ">= 4.53"
    }
    holdfast = {
      source  = "holdfastdb/holdfast"
      version = "~> 0.7.0"
    }
  }
}
