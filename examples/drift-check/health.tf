# Fails a plan while the cluster is unhealthy or cannot be observed. A check block would only warn.

variable "require_healthy" {
  description = "Set by the scheduled check. It is off otherwise, so that an unhealthy cluster can still be changed."
  type        = bool
  default     = false
}

data "holdfast_cluster_status" "drift_check" {
  count = var.require_healthy ? 1 : 0

  location   = holdfast_cluster.this.location
  cluster_id = holdfast_cluster.this.id

  lifecycle {
    postcondition {
      condition = self.health == "healthy"
      error_message = join("\n", concat(
        ["The cluster's health is ${self.health}."],
        [for f in self.findings : "${f.message}. ${f.remedy}" if f.severity != "notice"],
      ))
    }
  }
}
