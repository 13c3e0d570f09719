// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package options

import (
	"encoding/json"
	"strings"
	"testing"
)

func optionsOf(t *testing.T, text string) (o Options) {
	t.Helper()
	if err := json.Unmarshal([]byte("{"+text+"}"), &o); err != nil {
		t.Fatal(err)
	}
	return o
}

func TestOptionProblems(t *testing.T) {
	for text, want := range map[string]string{
		`"datacenter": "us_east-1", "domain": "kv.internal.", "reconnect_timeout": "8h", "addresses": {"https": "::"}`:           "",
		`"log_sinks": [{"name": "a", "type": "syslog", "net": "unix"}, {"name": "b", "type": "http", "address": "https://h/p"}]`: "",

		`"load_balancer": {"health_port": 8502, "address": "10.0.0.200", "dns_name": "kv.internal"}`: "",
		`"load_balancer": {"address": "0.0.0.0", "dns_name": "kv:1", "drain_time": "1h"}`:            "load_balancer.health_port load_balancer.address load_balancer.dns_name load_balancer.drain_time",

		`"addresses": {"http": "0.0.0.0", "dns": "172.17.0.1"}, "allow_plaintext": true`: "",
		`"addresses": {"http": "0.0.0.0"}, "node_meta": {"consul-a": "b"}`:               "addresses.http node_meta",

		`"datacenter": "East", "domain": "a b"`:                                         "datacenter domain",
		`"performance": {"raft_multiplier": 11, "rpc_hold_timeout": "7"}`:               "performance.raft_multiplier performance.rpc_hold_timeout",
		`"raft_trailing_logs": -1, "reconnect_timeout": "1h"`:                           "raft_trailing_logs reconnect_timeout",
		`"addresses": {"https": "10.0.0.1", "dns": "0.0.0.0"}`:                          "addresses.https addresses.dns",
		`"other_datacenters": [{"name": "dc1", "addresses": ["127.0.0.1:1"]}]`:          "other_datacenters.0.name",
		`"other_datacenters": [{"name": "w", "addresses": []}]`:                         "other_datacenters.0.addresses",
		`"other_datacenters": [{"name": "w", "addresses": ["10.0.0.1:8501"]}]`:          "other_datacenters.0.addresses",
		`"other_datacenters": [{"name": "w", "addresses": ["h:1"], "ca_file": "/ca"}]`:  "other_datacenters.0.name",
		`"log_sinks": [{"name": "../a", "type": "file", "net": "tcp"}]`:                 "log_sinks.0.name log_sinks.0.net",
		`"log_sinks": [{"name": "a", "type": "file"}, {"name": "a", "type": "file"}]`:   "log_sinks.1.name",
		`"log_sinks": [{"name": "a", "type": "file", "max_file_size": "1GiB"}]`:         "log_sinks.0.max_file_size",
		`"log_sinks": [{"name": "a", "type": "fluent"}]`:                                "log_sinks.0.address",
		`"log_sinks": [{"name": "a", "type": "http", "address": "https://u:secret@h"}]`: "log_sinks.0.address",
	} {
		var fields []string
		for _, e := range optionsOf(t, text).Problems() {
			if fields = append(fields, e.Field); strings.Contains(e.Error(), "secret") {
				t.Errorf("the error has the password: %v", e)
			}
		}
		if got := strings.Join(fields, " "); got != want {
			t.Errorf("%s: refused %q, want %q", text, got, want)
		}
	}
}
