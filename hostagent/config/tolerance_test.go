// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import "testing"

func TestTolerance(t *testing.T) {
	const (
		node  = ownFiles + `bind_addr = "10.0.0.1" ports { https = 8501 }`
		alone = `server = true bootstrap = true `
	)
	for text, want := range map[string]Tolerance{
		alone:                               {ReadableKey: true, NoRole: true},
		alone + `retry_join = ["10.0.0.2"]`: {ReadableKey: true},
		alone + `tls { defaults { verify_outgoing = true } }`: {ReadableKey: true},
		alone + `verify_incoming = true`:                      {ReadableKey: true},
		alone + `ports { https = -1 }`:                        {ReadableKey: true},
		`server = true bootstrap_expect = 3`:                  {ReadableKey: true},
		`server = false`:                                      {ReadableKey: true},
		alone + denyByDefault:                                 {},
		alone + `certs_dir = "/c"`:                            {},
		alone + `acl { enabled = false } cluster { id = "5b0c7e1e-6f0a-4d57-9a51-2c3d4e5f6a7b" }`: {},
	} {
		for accepts, want := range map[bool]Tolerance{true: want, false: {}} {
			f := acceptingFile(t, node, text)
			f.AcceptExposure = accepts
			c, err := f.Config()
			if err != nil {
				t.Fatal(err)
			}
			if c.Tolerated != want {
				t.Errorf("%s with AcceptExposure %t tolerates %+v, want %+v", text, accepts, c.Tolerated, want)
			}
		}
	}
}
