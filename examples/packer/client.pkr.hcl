# An image whose machines join a cluster as client nodes. It contains no secret.

variable "binary" {
  description = "Path of the holdfast binary for the image's architecture."
  type        = string
}

variable "ca_file" {
  description = "Path of the cluster's CA certificate."
  type        = string
}

variable "retry_join" {
  description = "Where the servers are, such as provider=gce label=holdfast-name:orders."
  type        = string
}

variable "datacenter" {
  description = "The cluster's datacenter."
  type        = string
  default     = "dc1"
}

variable "remove_after" {
  description = "How long a node stays in the catalog after its machine has stopped responding."
  type        = string
  default     = "5m"
}

variable "source" {
  description = "The source block to build."
  type        = string
  default     = "source.googlecompute.client"
}

locals {
  config = {
    server                      = false
    datacenter                  = var.datacenter
    data_dir                    = "/var/lib/holdfast-client"
    bind_addr                   = "{{ GetPrivateIP }}"
    ports                       = { dns = 8600 }
    retry_join                  = [var.retry_join]
    ca_file                     = "/etc/holdfast-client/ca.crt"
    auto_encrypt                = { tls = true, token_file = "/etc/holdfast-client/token" }
    advertise_reconnect_timeout = var.remove_after
  }

  steps = [
    { name = "user", shell = { inline = [
      "id holdfast >/dev/null 2>&1 || useradd --system --no-create-home --shell /usr/sbin/nologin holdfast",
      "install -d -m 0755 /etc/holdfast-client",
    ] } },
    { name = "ca", file = { path = "/etc/holdfast-client/ca.crt", mode = "0644", content = file(var.ca_file) } },
    { name = "config", file = { path = "/etc/holdfast-client/client.json", mode = "0644", content = jsonencode(local.config) } },
    { name = "unit", file = { path = "/etc/systemd/system/holdfast-client.service", mode = "0644", content = file("${abspath(path.root)}/holdfast-client.service") } },
    { name = "enable", shell = { inline = ["systemctl enable holdfast-client"] } },
  ]
}

build {
  sources = [var.source]

  provisioner "file" {
    source      = var.binary
    destination = "/tmp/holdfast"
  }

  provisioner "file" {
    # The escapes keep Packer from evaluating bind_addr as a template of its own.
    content     = replace(jsonencode({ steps = local.steps }), "{{", "\\u007b\\u007b")
    destination = "/tmp/steps.json"
  }

  provisioner "shell" {
    inline = [
      "sudo install -m 0755 /tmp/holdfast /usr/local/bin/holdfast",
      "sudo /usr/local/bin/holdfast image prepare /tmp/steps.json",
      "rm /tmp/holdfast /tmp/steps.json",
    ]
  }

  # Install your application here. The next step disables logins.

  provisioner "shell" {
    inline = ["sudo /usr/local/bin/holdfast image seal -yes"]
  }
}
