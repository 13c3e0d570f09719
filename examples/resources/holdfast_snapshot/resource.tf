variable "holdfast" {
  description = "The holdfast binary that the cluster runs."
  type        = string
  default     = "/opt/holdfast/0.6.0/holdfast"
}

# Saved before each upgrade. Without file, it goes to the cluster's backup.destination.
resource "holdfast_snapshot" "before" {
  location = "local:/srv/orders"
  file     = "${path.module}/before-${sha256(var.holdfast)}.snap"
  triggers = { program = var.holdfast }
  # If the same apply creates the cluster, add allow_new_cluster = true for it.
}

resource "holdfast_cluster" "orders" {
  name       = "orders"
  local      = { directory = "/srv/orders" }
  nodes      = { a = {}, b = {}, c = {} }
  binary     = var.holdfast
  depends_on = [holdfast_snapshot.before]
}
