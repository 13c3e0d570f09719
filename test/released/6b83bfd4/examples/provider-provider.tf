terraform {
  required_providers {
    holdfast = {
      source = "holdfastdb/holdfast"
    }
  }
}

provider "holdfast" {
  # Optional: the binary for agents and engines.
  binary = "/usr/local/bin/holdfast"
}
