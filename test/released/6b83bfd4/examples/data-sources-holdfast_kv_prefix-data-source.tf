data "holdfast_kv_prefix" "features" {
  prefix = "orders/features/"
}

output "enabled_features" {
  value = [for name, value in data.holdfast_kv_prefix.features.values : name if value == "on"]
}
