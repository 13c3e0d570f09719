// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

func configOf(d Defaults, texts ...string) (*Config, error) {
	s, err := Input{Defaults: d, Fragments: append([]string{`data_dir = "/d" node_name = "a"`}, texts...)}.Load()
	if err != nil {
		return nil, err
	}
	return s.File.Config()
}

func describeListeners(c *Config) string {
	l, https := &c.Listeners, ""
	if c.TLS != nil {
		https = c.TLS.HTTPSAddress
	}
	list := func(first string, more []string) []string {
		return strings.Fields(strings.Join(append([]string{first}, more...), " "))
	}
	return fmt.Sprint("bind ", c.BindAddress, " http ", list(c.HTTPAddress, l.HTTP), " https ", list(https, l.HTTPS), " dns ", list(c.DNSAddress, l.DNS), " gossip ", list(l.Gossip, nil))
}

func TestAddresses(t *testing.T) {
	const certs, optIn = `certs_dir = "/c" `, `allow_plaintext = true `
	for _, tc := range []struct {
		defaults   Defaults
		text, want string
	}{
		{HoldfastDefaults, ``, "bind 127.0.0.1 http [127.0.0.1:8500] https [] dns [] gossip []"},
		{ConsulDefaults, ``, "bind 127.0.0.1 http [127.0.0.1:8500] https [] dns [127.0.0.1:8600] gossip [127.0.0.1:8301]"},
		{ConsulDefaults, `ports { http = -1 dns = -1 serf_lan = -1 }`, "bind 127.0.0.1 http [] https [] dns [] gossip []"},
		{ConsulDefaults, `client_addr = "127.0.0.2 [::1] 127.0.0.2" addresses { http = "unix:///run/h.sock 127.0.0.3" }`,
			"bind 127.0.0.1 http [127.0.0.3:8500 unix:///run/h.sock] https [] dns [127.0.0.2:8600 [::1]:8600] gossip [127.0.0.1:8301]"},
		{ConsulDefaults, certs + `advertise_addr = "10.0.0.1"`, "bind 0.0.0.0 http [127.0.0.1:8500] https [] dns [127.0.0.1:8600] gossip [0.0.0.0:8301]"},
		{ConsulDefaults, certs + `bind_addr = "10.0.0.1" addresses { https = "0.0.0.0" } ports { http = -1 https = 8500 }`,
			"bind 10.0.0.1 http [] https [0.0.0.0:8500] dns [127.0.0.1:8600] gossip [10.0.0.1:8301]"},
		{ConsulDefaults, optIn + `bind_addr = "10.0.0.1" client_addr = "0.0.0.0"`, "bind 10.0.0.1 http [0.0.0.0:8500] https [] dns [0.0.0.0:8600] gossip [10.0.0.1:8301]"},
		// The opt-in exposes nothing that the configuration does not name.
		{HoldfastDefaults, optIn + `bind_addr = "10.0.0.1" ports { dns = 53 }`, "bind 10.0.0.1 http [127.0.0.1:8500] https [] dns [127.0.0.1:53] gossip []"},
		{HoldfastDefaults, optIn + `addresses { http = "10.0.0.1" } ports { dns = 53 }`, "bind 127.0.0.1 http [10.0.0.1:8500] https [] dns [127.0.0.1:53] gossip []"},
		// With certificates, client_addr exposes only HTTPS.
		{HoldfastDefaults, certs + `client_addr = "0.0.0.0" ports { dns = 53 }`, "bind 127.0.0.1 http [127.0.0.1:8500] https [0.0.0.0:8501] dns [127.0.0.1:53] gossip []"},
	} {
		c, err := configOf(tc.defaults, tc.text)
		if err != nil {
			t.Errorf("%s: %v", tc.text, err)
		} else if got := describeListeners(c); got != tc.want {
			t.Errorf("%s:\n got %s\nwant %s", tc.text, got, tc.want)
		}
	}
}

func TestAddressRefusals(t *testing.T) {
	for _, role := range []string{`server = true`, `server = false`} {
		for _, tc := range []struct{ text, field, says string }{
			{`client_addr = "127.0.0.1 10.0.0.1"`, "client_addr", "allow_plaintext = true"},
			{`client_addr = "0.0.0.0" certs_dir = "/c" bind_addr = "10.0.0.1"`, "client_addr", "allow_plaintext = true"},
			{`addresses { dns = "0.0.0.0" }`, "addresses.dns", "allow_plaintext = true"},
			{`bind_addr = "10.0.0.1"`, "bind_addr", "allow_plaintext = true"},
			{`advertise_addr = "10.0.0.1" retry_join = ["10.0.0.2"]`, "bind_addr", "allow_plaintext = true"},
			{`allow_plaintext = true bind_addr = "10.0.0.1" acl { enabled = true }`, "acl", "the server port trusts every caller"},
			{`allow_plaintext = true bind_addr = "127.0.0.1" client_addr = "127.0.0.1 10.0.0.1" verify_incoming = true`, "verify_incoming", "cannot be enforced"},
			{`addresses { dns = "unix:///s" }`, "addresses.dns", "not an IP address"},
			{`addresses { http = "unix://" }`, "addresses.http", "not the path of a socket"},
			{`addresses { http = "unix:///s" } unix_sockets { mode = "rw" }`, "unix_sockets.mode", "not a file mode"},
			{`addresses { http = "unix:///s" } unix_sockets { mode = 0660 }`, "unix_sockets.mode", "must be a string"},
			{`addresses { http = "unix:///s" } unix_sockets { group = "no such group" }`, "unix_sockets.group", "does not exist"},
			{`node_name = "a.7c1e90d2"`, "node_name", "reserved for server IDs"},
			{`service = "web"`, "service", "has to be a block"},
		} {
			_, err := configOf(ConsulDefaults, role, tc.text)
			if e, ok := errors.AsType[*problem.Cause](err); !ok || e.Field != tc.field || !strings.Contains(e.Error(), tc.says) {
				t.Errorf("%s %s: %v", role, tc.text, err)
			}
		}
	}
}

func TestConsulDefaults(t *testing.T) {
	c, err := configOf(ConsulDefaults, `retry_join = ["127.0.0.2"]`)
	if err != nil || c.Client == nil {
		t.Fatalf("a file without server is not that of a client: %v", err)
	}
	if _, err := configOf(ConsulDefaults, `bootstrap_expect = 3`); err == nil {
		t.Error("a client may bootstrap")
	}
	c, err = configOf(ConsulDefaults, `server = true datacenter = "DC_1" bootstrap_expect = 2 start_join = ["127.0.0.1"] retry_join = ["127.0.0.2"]`)
	if err != nil {
		t.Fatal(err)
	}
	if c.Node != "a" || c.Datacenter != "dc_1" || c.Finds.Expect != 2 || !slices.Equal(c.Finds.Join, []string{"127.0.0.1", "127.0.0.2"}) {
		t.Errorf("node %s in %s finds %+v", c.Node, c.Datacenter, c.Finds)
	}
}

func TestDefinitionsAddUp(t *testing.T) {
	s, err := Input{Fragments: []string{
		`service { name = "a" token = "SECRET" } service { name = "b" } services = [{ name = "c" }, { name = "d" }] node_meta { x = "1" y = "1" }`,
		`{"service": {"name": "e"}, "services": [{"name": "f"}], "node_meta": {"y": "2"}}`,
	}}.Load()
	if err != nil {
		t.Fatal(err)
	}
	var names []any
	for _, d := range s.File.Definitions.Services {
		names = append(names, d.Block["name"])
	}
	if got := fmt.Sprint(names, s.File.NodeMeta); got != "[a b c d e f] map[x:1 y:2]" {
		t.Error(got)
	}
	if values := fmt.Sprint(s.File.Values()); strings.Contains(values, "SECRET") {
		t.Errorf("a token is reported: %s", values)
	}
}
