variable "public_key" {
  description = "Public key of the SSH key that Terraform uses."
  type        = string
}

variable "subnet_id" { type = string }

variable "backup_recipient" {
  description = "The age public key to which backups are encrypted."
  type        = string
}

variable "backup_credentials" {
  description = "Contents of a file like ~/.aws/credentials, with the profile default."
  type        = string
  ephemeral   = true
}

provider "azurerm" {
  features {}

  # By default, the provider registers dozens of services, which requires permissions on the whole subscription.
  resource_provider_registrations = "none"
}

provider "holdfast" {
  ssh = {
    jump = [{ user = "ops", address = "bastion.example.com" }]
  }
}

module "orders" {
  source = "../.." # or github.com/holdfastdb/terraform-provider-holdfast//examples/modules/azure

  name                = "orders"
  resource_group_name = "orders"
  location            = "westeurope"
  subnet_id           = var.subnet_id

  public_keys   = [var.public_key]
  ssh_ranges    = ["10.0.0.10/32"] # the bastion
  client_ranges = ["10.0.0.0/16"]

  # Encrypted backups to an S3-compatible server. Its credentials are in no plan or state.
  backup = {
    destination      = "s3://acme-backups/orders?endpoint=https://s3.example.com"
    credentials_file = "/etc/holdfast-backup/credentials"
    recipients       = [var.backup_recipient]
  }

  provision = [{
    name   = "backup-credentials"
    except = [] # list client nodes here: only servers need the credentials
    file   = { path = "/etc/holdfast-backup/credentials", owner = "holdfast", template = "{{.text}}", secret_vars = { text = "backup" } }
  }]
  provision_secrets         = { backup = var.backup_credentials }
  provision_secrets_version = 1
}

output "endpoints" { value = module.orders.endpoints }
output "ca_certificate" { value = module.orders.ca_certificate }
