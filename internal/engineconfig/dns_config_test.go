// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

func TestDNSConfig(t *testing.T) {
	want := options.DNSConfig{AllowStale: new(false), NodeTTL: "0s", ServiceTTL: map[string]string{"*": "5s", "web": "1m"}, SOA: options.DNSSOA{MinTTL: 7}}
	for _, role := range []string{`data_dir = "/data"`, "server = false\nretry_join = [\"127.0.0.2\"]"} {
		load := func(text string) (*Config, error) {
			f, _ := decode(t, role+"\n"+text)
			return f.Config()
		}
		c, err := load(`recursors = ["192.0.2.1", "[2001:db8::1]:5353"]
dns_config {
  allow_stale = false
  node_ttl = "0s"
  service_ttl { "*" = "5s", "web" = "1m" }
  soa { min_ttl = 7 }
}`)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, c.DNSConfig); diff != "" || len(c.Recursors) != 2 {
			t.Errorf("recursors %q\n%s", c.Recursors, diff)
		}
		if plain, err := load(""); err != nil || plain.Hash() == c.Hash() {
			t.Errorf("a change does not restart the engine: %v", err)
		}
		for text, key := range map[string]string{
			`dns_config { service_ttl { web = "5" } }`: "dns_config.service_ttl.web", `dns_config { udp_answer_limit = -1 }`: "dns_config.udp_answer_limit",
		} {
			if _, err := load(text); refusedKey(err) != key {
				t.Errorf("%s: %v", text, err)
			}
		}
	}
}
