// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"fmt"
	"strings"
	"testing"
)

// Every configuration starts, as it did while these keys were ignored.
func TestWAN(t *testing.T) {
	const (
		wan  = `retry_join_wan = ["127.0.0.2"] `
		open = "{[127.0.0.2] 127.0.0.1 127.0.0.1 8302}"
	)
	for _, tc := range []struct{ text, port, problem string }{
		{wan, open, ""},
		{`start_join_wan = ["127.0.0.2"]`, open, ""},
		{wan + `serf_wan = "127.0.0.3" ports { serf_wan = 9 }`, "{[127.0.0.2] 127.0.0.3 127.0.0.3 9}", ""},
		{wan + `advertise_addr_wan = "{{ print \"192.0.2.1\" }}"`, "{[127.0.0.2] 127.0.0.1 192.0.2.1 8302}", ""},
		{`retry_join_wan = [] ports { serf_wan = 8302 }`, "", ""},
		{wan + `server = false bootstrap = false retry_join = ["127.0.0.2"]`, "", ""},
		{`retry_join_wan = ["127.0.0.2", "provider=none"]`, open, "entry 2"},
		{`retry_join_wan = ["{{ nothing }}"]`, "", "no valid entry"},
		{`retry_join_wan = [[2]]`, "", "wrong type"},
		{wan + `serf_wan = ["127.0.0.1"]`, "", "wrong type"},
		{wan + `ports { serf_wan = -1 }`, "", "ports.serf_wan is -1"},
		{wan + `serf_wan = "0.0.0.0"`, "", "Set bind_addr"},
		{wan + `serf_wan = "eth0"`, "", "Set serf_wan"},
		{wan + `advertise_addr_wan = "0.0.0.0"`, "", "Set advertise_addr_wan"},
		{wan + `serf_wan_allowed_cidrs = ["127.0.0.0/8"]`, "", "cannot be enforced"},
		{wan + `serf_wan_allowed_cidr = ["127.0.0.0/8"]`, "", "cannot be enforced"},
		{wan + `translate_wan_addrs = true`, open, "translate_wan_addrs"},
		{`primary_gateways = ["127.0.0.2:8443"]`, "", "primary_gateways"},
		{`primary_datacenter = "dc2"`, "", ""},
		{`primary_datacenter = "DC1"` + denyByDefault, "", ""},
		{`primary_datacenter = "dc2"` + denyByDefault, "", "primary_datacenter"},
		{`acl_datacenter = "dc2"` + denyByDefault, "", "acl_datacenter"},
	} {
		s, c := loadServer(t, ConsulDefaults, `bind_addr = "127.0.0.1" `+tc.text)
		port := ""
		if c.WAN != nil {
			port = fmt.Sprint(*c.WAN)
		}
		problems := append(s.Unfederated(c), c.Unfederated...)
		if port != tc.port || (len(problems) == 0) != (tc.problem == "") || !strings.Contains(fmt.Sprint(problems), tc.problem) {
			t.Errorf("%s: the port is %q, with the problems %q; want %q and %q", tc.text, port, problems, tc.port, tc.problem)
		}
		if _, c := loadServer(t, HoldfastDefaults, tc.text); c.WAN != nil || len(c.Unfederated) > 0 {
			t.Errorf("%s: with Holdfast's defaults, the port is %v, with the problems %q", tc.text, c.WAN, c.Unfederated)
		}
	}
}

func TestWANIsReportedWithoutSecrets(t *testing.T) {
	const entry = `["provider=aws tag_key=k tag_value=v access_key_id=a secret_access_key=hush"] `
	s, c := loadServer(t, ConsulDefaults, `bind_addr = "192.0.2.1" retry_join_wan = `+entry+`start_join_wan = `+entry)
	if shown := fmt.Sprint(s.Running().Values, c.Warnings); strings.Contains(shown, "hush") || !strings.Contains(shown, "the WAN port at 192.0.2.1 has no TLS") {
		t.Error(shown)
	}
}

func loadServer(t *testing.T, defaults Defaults, text string) (*Source, *Config) {
	t.Helper()
	const base = `server = true bootstrap = true data_dir = "/d" node_name = "a"`
	consul := defaults == ConsulDefaults
	s, err := Input{Defaults: defaults, AcceptExposure: consul, Federate: consul, Fragments: []string{base, text}}.Load()
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	c, err := s.File.Config()
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s, c
}
