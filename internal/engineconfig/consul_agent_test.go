// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"strings"
	"testing"
)

func TestConsulAgentMistakes(t *testing.T) {
	const base = `server = false retry_join = ["127.0.0.9"] data_dir = "/var/lib/holdfast" ports { http = 18500 dns = 18600 }
		consul_agent { data_dir = "/opt/consul" http_address = "127.0.0.1:8500" }`
	for _, tc := range []struct{ more, refused, warning string }{
		{``, "", ""},
		{`consul_agent { http_address = "0.0.0.0:8500" dns_address = "127.0.0.1:8600" }`, "", ""},
		{`consul_agent { http_address = "" }`, "", ""},
		{`consul_agent { https_address = "127.0.0.1:8501" }`, "", "does not serve HTTPS"},
		{`server = true`, "consul_agent", ""},
		{`data_dir = ""`, "data_dir", ""},
		{`data_dir = "/opt/consul/"`, "data_dir", ""},
		{`ports { http = 8500 }`, "consul_agent.http_address", ""},
		{`consul_agent { data_dir = "" }`, "consul_agent.data_dir", ""},
		{`consul_agent { http_address = "localhost:8500" }`, "consul_agent.http_address", ""},
		{`consul_agent { http_address = "[::1]:8500" }`, "consul_agent.http_address", ""},
		{`consul_agent { http_address = "192.0.2.7:8500" }`, "consul_agent.http_address", ""},
		{`consul_agent { https_address = "127.0.0.1:8500" }`, "consul_agent.https_address", ""},
		{`consul_agent { dns_address = "127.0.0.1:18600" }`, "consul_agent.dns_address", ""},
		{`consul_agent { http_address = "" dns_address = "127.0.0.1:8600" }`, "consul_agent.dns_address", ""},
		{`consul_agent { cert_file = "/c.pem" }`, "consul_agent.cert_file", ""},
	} {
		f, _ := decode(t, base, tc.more)
		c, err := f.Config()
		switch {
		case refusedKey(err) != tc.refused:
			t.Errorf("%s: got %v, want a refusal of %q", tc.more, err, tc.refused)
		case err == nil && ((len(c.Warnings) > 0) != (tc.warning != "") || !strings.Contains(strings.Join(c.Warnings, "\n"), tc.warning)):
			t.Errorf("%s: the warnings are %q, want %q", tc.more, c.Warnings, tc.warning)
		}
	}
}

const inFrontOfAgent = `ports { http = 18500 dns = 18600 }
	consul_agent { data_dir = "/opt/consul" http_address = "127.0.0.1:8500" dns_address = "127.0.0.1:8600" }`

func clientWith(t *testing.T, keys ...string) *Config {
	t.Helper()
	f, _ := decode(t, append([]string{`server = false retry_join = ["127.0.0.9"] data_dir = "/var/lib/holdfast"`}, keys...)...)
	c, err := f.Config()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestFilesOfTheAgentAreSpared(t *testing.T) {
	const copied, own = `pid_file = "/run/consul.pid" log_file = "/var/log/consul/"`, `pid_file = "/run/holdfast.pid" log_file = "/var/log/holdfast/"`
	for _, tc := range []struct {
		agent, files string
		used         bool
	}{{inFrontOfAgent, copied, false}, {inFrontOfAgent, own, true}, {`consul_agent { data_dir = "/opt/consul" }`, copied, true}} {
		c := clientWith(t, tc.agent, tc.files)
		if (c.PIDFile != "") != tc.used || (c.LogFile != "") != tc.used || (c.whyIgnored("pid_file") == "") != tc.used {
			t.Errorf("%+v: got %q and %q", tc, c.PIDFile, c.LogFile)
		}
	}
}

func TestCheckAgentAddresses(t *testing.T) {
	running := clientWith(t, inFrontOfAgent)
	for next, want := range map[string]string{
		inFrontOfAgent:         "",
		`ports { dns = 8600 }`: "",
		`node_name = "n"`:      "set ports.dns = 8600",
		`ports { dns = 8600 } client_addr = "127.0.0.2"`: "HTTP at 127.0.0.1:8500",
	} {
		err := running.CheckAgentAddresses(clientWith(t, next))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", next, err, want)
		}
	}
}
