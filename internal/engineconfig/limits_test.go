// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

func TestLimits(t *testing.T) {
	const server, client = "data_dir = \"/data\"\n", "server = false\nnode_name = \"web\"\nretry_join = [\"127.0.0.2\"]\n"
	const consul = `limits {
  http_max_conns_per_client = 200
  request_limits { mode = "enforcing" read_rate = -1 write_rate = 500.0 }
}`
	for name, tc := range map[string]struct {
		text    string
		want    options.Limits
		message string // part of the error or of a warning
	}{
		"Consul's block": {text: server + consul, want: options.Limits{HTTPMaxConnsPerClient: 200, RequestLimits: options.RequestLimits{Mode: "enforcing", WriteRate: 500}}},
		"client node":    {text: client + consul, want: options.Limits{HTTPMaxConnsPerClient: 200}},
		"sizes":          {text: server + `limits { memory = "1GiB" data_quota = "100MB" }`, want: options.Limits{Memory: "1GiB", DataQuota: "100MB"}},
		"no unit":        {text: server + `limits { memory = 512 }`, message: "limits.memory"},
		"bad timeout":    {text: client + `limits { http_body_timeout = "soon" }`, message: "limits.http_body_timeout"},
		"no mode": {text: server + `limits { request_limits { read_rate = 5 } }`, message: "has no effect",
			want: options.Limits{RequestLimits: options.RequestLimits{ReadRate: 5}}},
	} {
		t.Run(name, func(t *testing.T) {
			f, _ := decode(t, tc.text)
			c, err := f.Config()
			if err != nil {
				if tc.message == "" || !strings.Contains(err.Error(), tc.message) {
					t.Fatal(err)
				}
				return
			}
			if c.Limits != tc.want || !strings.Contains(strings.Join(c.Warnings, "\n"), tc.message) {
				t.Errorf("got %+v with warnings %q, want %+v with %q", c.Limits, c.Warnings, tc.want, tc.message)
			}
			hash := c.Hash()
			if c.Limits = (options.Limits{}); c.Hash() == hash {
				t.Error("the limits are not part of the hash")
			}
		})
	}
}
