# Without location or endpoints, the provider's api is used.
data "holdfast_kv" "limit" {
  key     = "orders/limit"
  default = "100"
}
