# On the application's machine:
#   openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout app.key -subj /CN=app -out app.csr
resource "holdfast_client_certificate" "app" {
  location       = holdfast_cluster.orders.location
  cluster_id     = holdfast_cluster.orders.id
  ca_certificate = holdfast_cluster.orders.ca_certificate

  name                = "app"
  certificate_request = file("app.csr")
  ttl                 = "2160h"
}
