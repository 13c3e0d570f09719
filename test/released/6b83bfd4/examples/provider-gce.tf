terraform {
  required_providers {
    holdfast = { source = "holdfastdb/holdfast" }
  }
}

# By default, it uses gcloud's login, and the key of your ssh-agent or in ~/.ssh.
provider "holdfast" {}
