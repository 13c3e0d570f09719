output "instance_group" {
  description = "Link of the instance group, for a backend service."
  value       = google_compute_region_instance_group_manager.this.instance_group
}

output "service_account" {
  description = "Email address of the machines' service account, for your application's roles."
  value       = google_service_account.machines.email
}
