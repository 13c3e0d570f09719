// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package file

import (
	"fmt"
	"strings"
	"testing"
)

// Terraform shares these checks, and cannot tell them which values are sensitive.
func TestErrorsOmitFreeFormValues(t *testing.T) {
	const ssh = `ssh = { user = "ops" }
nodes = { a = { address = "10.0.0.1" } }
`
	const step = ssh + `provision = [{ name = "x", `
	for attribute, body := range map[string]string{
		"inline":           step + `shell = { inline = ["login s3cret"], script = "login s3cret" } }]`,
		"env.A":            step + `shell = { script = "true", env = { A = "s3cret\u0000" } } }]`,
		"secret_env.A":     step + `shell = { script = "true", secret_env = { A = "s3cret" } } }]`,
		"secret_env.B":     step + `shell = { script = "true", env = { B = "" }, secret_env = { B = "s3cret" } } }]`,
		"address":          ssh + `log_sinks = [{ name = "x", type = "syslog", address = "https://logs/s3cret" }]`,
		"node_meta":        ssh + `node_meta = { "not a key" = "s3cret" }`,
		"response_headers": ssh + `http_config = { response_headers = { A = "s3cret\n" } }`,
		"attrs":            ssh + `stores = [{ attrs = ["a=s3cret"] }]`,
		"destination":      ssh + `backup = { destination = "key:s3cret@bucket" }`,
		"host_keys":        strings.Replace(ssh, "address", `host_keys = ["s3cret"], address`, 1),
	} {
		_, err := Parse([]byte("name = \"orders\"\n"+body), "/")
		if text := fmt.Sprint(err); !strings.Contains(text, attribute) || strings.Contains(text, "s3cret") {
			t.Errorf("%s: %s", attribute, text)
		}
	}
}
