provider "holdfast" {
  location = "gce:acme-prod/orders"
}

resource "holdfast_kv" "limit" {
  key   = "orders/config/limit"
  value = "250"
}
