terraform {
  required_version = ">= 1.11"

  required_providers {
    google = {
      source  = "hashicorp/google"
      version = ">= 7.0"
    }
    holdfast = {
      source  = "holdfastdb/holdfast"
      version = "~> 0.7.0"
    }
  }
}
