mock_provider "holdfast" {
  source = "./tests/mocks"
}

run "a_canary_changes_one_server" {
  variables {
    backend  = "wal"
    canaries = { c = "boltdb" }
  }
  assert {
    condition     = holdfast_snapshot.before.triggers == tomap({ a = "wal", b = "wal", c = "boltdb" })
    error_message = "A change of a backend must trigger a backup."
  }
  assert {
    condition     = startswith(output.endpoints["a"], "https://")
    error_message = "The applications need the endpoints."
  }
}
