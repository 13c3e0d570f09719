# Keys and ACLs over HTTPS. The key and the token come from
# HOLDFAST_CLIENT_KEY and HOLDFAST_HTTP_TOKEN, or from ephemeral values.
provider "holdfast" {
  api = {
    endpoints          = { balancer = "https://kv.example.com:8501" }
    ca_certificate     = file("ca.crt")
    client_certificate = file("team.crt")
  }
}
