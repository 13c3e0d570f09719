// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"strings"
	"testing"
)

// Consul starts with each of these texts. It must mean the same as a plainer one, and a value that is ignored has a warning.
func TestWhatConsulAccepts(t *testing.T) {
	build := func(text string) (hash string, c *Config) {
		s, err := Input{Defaults: ConsulDefaults, Fragments: []string{`server = true bootstrap = true data_dir = "/d" node_name = "a"`, text}}.Load()
		if err == nil {
			c, err = s.File.Config()
		}
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		return c.Hash(), c
	}
	const nothing = `node_name = "a"`
	cases := []struct{ text, same, warning string }{
		{`dns_config { service_ttl { a = "-1s" b = "1s" } }`, `dns_config { service_ttl { b = "1s" } }`, "service_ttl"},
		{`recursors = ["dns_1", "127.0.0.2"]`, `recursors = ["127.0.0.2"]`, "dns_1"},
		{`alt_domain = ".example"`, nothing, "alt_domain"},
		{`telemetry { dogstatsd_addr = "host" }`, nothing, "dogstatsd_addr"},
		{`telemetry { statsd_address = "host" }`, nothing, "statsd_address"},
		{`log_file = "f" log_json = true log_rotate_duration = "0s"`, nothing, "log_rotate_duration"},
		{`log_level = "WARNING" raft_logstore { backend = "default" }`, nothing, ""},
		{`locality { region = "a" zone = "" }`, `locality = "region=a"`, ""},
		{`ports { http = 0 }`, `ports { http = -1 }`, ""},
		{`{"ports": [{"dns": 53, "http": 80}], "dns_config": [{"soa": [{"retry": 5}]}]}`, `ports { dns = 53 http = 80 } dns_config { soa { retry = 5 } }`, ""},
		{`{"Ports": {"DNS": 53}, "Node": "b"}`, `ports { dns = 53 } node = "b"`, ""},
		{`datacenter = "dc_"`, `datacenter = "dc_" cluster { name = "dc" }`, ""},
	}
	for _, r := range table().rows {
		value := map[string]string{"int": "-1", "string": `"-1s"`}[r.kind().String()]
		if r.least != "" && value != "" {
			text := strings.ReplaceAll(r.name, ".", " { ") + " = " + value + strings.Repeat(" }", strings.Count(r.name, "."))
			cases = append(cases, struct{ text, same, warning string }{text, nothing, r.name + " is ignored"})
		}
	}
	for _, tc := range cases {
		got, c := build(tc.text)
		want, _ := build(tc.same)
		if got != want || !strings.Contains(strings.Join(c.Warnings, "\n"), tc.warning) {
			t.Errorf("%s: the hash is %s, and %s with %s; the warnings are %q", tc.text, got, want, tc.same, c.Warnings)
		}
	}
	if _, c := build(`{"Service": {"Name": "web"}, "Node_Meta": {"Rack": "a"}}`); len(c.Definitions.Services) != 1 || c.NodeMeta["Rack"] != "a" {
		t.Errorf("the definitions are %v, and the metadata is %v", c.Definitions, c.NodeMeta)
	}
}

// A later block must never drop the keys of an earlier one, which may protect the node.
func TestListsOfBlocks(t *testing.T) {
	for text, accepted := range map[string]bool{
		`{"tls": [{"defaults": [{"verify_incoming": true, "ca_file": "ca"}]}]}`:                     true,
		`tls { defaults = [{ verify_incoming = true }] } tls { defaults = [{ ca_file = "ca" }] }`:   true,
		`{"tls": [{"defaults": [{"verify_incoming": true}]}, {"defaults": [{"ca_file": "ca"}]}]}`:   false,
		`{"tls": {"defaults": [{"verify_incoming": true}, {"ca_file": "ca"}]}}`:                     false,
		`{"tls": [[{"defaults": [{"verify_incoming": true}]}, {"defaults": [{"ca_file": "ca"}]}]]}`: false,
	} {
		var f File
		_, err := Decode(&f, []byte(text))
		if (err == nil) != accepted || accepted && (!isTrue(f.VerifyIncoming) || f.CAFile != "ca") {
			t.Errorf("%s: the error is %v, verify_incoming is %t, and ca_file is %q", text, err, isTrue(f.VerifyIncoming), f.CAFile)
		}
	}
}

func TestWrongTypesOfOutputsAreIgnored(t *testing.T) {
	for key, text := range map[string]string{
		"log_file":                   `log_file = false`,
		"log_json":                   `log_json = "yes"`,
		"log_rotate_bytes":           `log_rotate_bytes = "10MB"`,
		"log_rotate_duration":        `log_rotate_duration = ["1h"]`,
		"log_rotate_max_files":       `log_rotate_max_files = "all"`,
		"telemetry.statsd_address":   `telemetry { statsd_address = ["a:1"] }`,
		"telemetry.dogstatsd_addr":   `telemetry { dogstatsd_addr = ["a:1"] }`,
		"telemetry.statsite_address": `telemetry { statsite_address = ["a:1"] }`,
	} {
		o := outcomeOf(Input{Fragments: []string{`data_dir = "/d" node_name = "a"`, text}})
		if !o.report.Valid || !strings.Contains(o.text, "warning: ignoring "+key+": "+wrongType) {
			t.Errorf("%s:\n%s", text, o.text)
		}
	}
}
