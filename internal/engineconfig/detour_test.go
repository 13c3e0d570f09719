// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"slices"
	"strings"
	"testing"
)

// Each line of a valid configuration is made invalid in turn. No other key may then be refused.
func TestDependentKeysAreNotRefused(t *testing.T) {
	const node = "data_dir = \"/d\"\nnode_name = \"a\"\n"
	for _, text := range []string{
		`server = true
		bind_addr = "127.0.0.2"
		bootstrap_expect = 3
		retry_join = ["127.0.0.3"]
		datacenter = "east"
		other_datacenters { name = "dc1" addresses = ["127.0.0.1:1"] }
		acl { enabled = true }
		acl { default_policy = "deny" }`,
		`server = true
		bind_addr = "127.0.0.2"
		ports { server = 9300 }
		bootstrap_expect = 2
		servers = [{ name = "a" address = "127.0.0.2:9300" }, { name = "b" address = "127.0.0.3:9300" }]`,
		`server = true
		bootstrap = true
		bind_addr = "10.0.0.1"
		certs_dir = "/c"
		verify_incoming = true
		verify_outgoing = true
		ports { https = 8501 }
		auto_encrypt { allow_tls = true }
		acl { enabled = true }
		acl { default_policy = "deny" }
		backup { destination = "file:///b" }
		backup { interval = "1h" }`,
		`server = true
		bootstrap = true
		bind_addr = "0.0.0.0"
		advertise_addr = "10.0.0.1"
		client_addr = "0.0.0.0"
		allow_plaintext = true`,
		`server = false
		retry_join = ["10.0.0.2"]
		bind_addr = "10.0.0.1"
		tls { defaults { ca_file = "/ca" } }
		tls { defaults { cert_file = "/cert" } }
		tls { defaults { key_file = "/key" } }
		tls { internal_rpc { verify_server_hostname = true } }`,
		`server = false
		retry_join = ["10.0.0.2"]
		bind_addr = "10.0.0.1"
		ca_file = "/ca"
		auto_encrypt { tls = true }
		auto_encrypt { token_file = "/t" }
		verify_outgoing = true`,
	} {
		for _, defaults := range []Defaults{HoldfastDefaults, ConsulDefaults} {
			lines := strings.Split(node+text, "\n")
			if r := validate(defaults, strings.Join(lines, "\n")); !r.Valid {
				t.Errorf("%s: %+v", text, r)
				continue
			}
			for i, line := range lines {
				start, _, _ := strings.Cut(line, "=")
				key := strings.Join(strings.Fields(strings.ReplaceAll(start, "{", "")), ".")
				for _, value := range []string{"[[2]]", `"x y"`} {
					broken := slices.Clone(lines)
					broken[i] = start + "= " + value + strings.Repeat(" }", strings.Count(start, "{"))
					for _, k := range validate(defaults, strings.Join(broken, "\n")).Keys {
						if k.Verdict == Refused && !overlap(k.Name, key) {
							t.Errorf("with %s = %s, %s is refused: %s", key, value, k.Name, k.Reason)
						}
					}
				}
			}
		}
	}
}

func TestDependentKeysAreUnchecked(t *testing.T) {
	const node = `server = true data_dir = "/d" node_name = "a" bind_addr = "127.0.0.1" `
	for key, text := range map[string]string{
		"servers.address":        `ports { server = "x" } servers = [{ name = "a" address = "127.0.0.1:9300" }]`,
		"other_datacenters.name": `bootstrap = true datacenter = "a b" other_datacenters { name = "dc1" addresses = ["127.0.0.1:1"] }`,
		"verify_outgoing":        `bootstrap = true certs_dir = [[1]] verify_outgoing = true`,
	} {
		if got, changes := verdictOf(validate(ConsulDefaults, node+text), key), changesOf(node+text); got != Unchecked || len(changes) != 1 {
			t.Errorf("%s: %s is %s, with the changes\n%s", text, key, got, FormatChanges(changes))
		}
	}
	// The default address needs the certificates, but has no key to drop.
	if changes := changesOf(`data_dir = "/d" node_name = "a" advertise_addr = "10.0.0.1" certs_dir = [[2]]`); len(changes) != 1 {
		t.Errorf("want only the change of certs_dir:\n%s", FormatChanges(changes))
	}
}
