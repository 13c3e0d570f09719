// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// aConsulServer is a typical configuration from /etc/consul.d.
const aConsulServer = `
datacenter       = "ams"
data_dir         = "/opt/consul"
server           = true
node_name        = "db-1"
node_id          = "40e4a748-2192-161a-0510-9bf59fe950b5"
bind_addr        = "{{ GetAllInterfaces | include \"name\" \"^lo$\" | include \"type\" \"IPv4\" | attr \"address\" }}"
bootstrap_expect = 1
log_level        = "WARN"

tls {
  defaults {
    ca_file         = "ca.pem"
    cert_file       = "cert.pem"
    key_file        = "key.pem"
    verify_incoming = true
    verify_outgoing = true
  }
  https { verify_incoming = false }
}
ports {
  https    = 8543
  serf_wan = 8302
}
performance {
  raft_multiplier  = 3
  rpc_hold_timeout = "10s"
}
raft_logstore { backend = "wal" }
autopilot { cleanup_dead_servers = true }
session_ttl_min = "20s"
ui_config { enabled = true }
locality { region = "eu" }
`

// TestConsulServer starts with the configuration of a Consul server.
func TestConsulServer(t *testing.T) {
	file := filepath.Join(t.TempDir(), "consul.hcl")
	if err := os.WriteFile(file, []byte(aConsulServer), 0o600); err != nil {
		t.Fatal(err)
	}
	said, err := Load([]string{file}, nil, map[string]any{"data_dir": "/data/1", "ports": map[string]any{"server": "8399"}})
	if err != nil {
		t.Fatal(err)
	}
	c, err := said.File.Config()
	if err != nil {
		t.Fatal(err)
	}
	if c.Node != "db-1" || c.NodeID != "40e4a748-2192-161a-0510-9bf59fe950b5" || c.Cluster.Name != "ams" || c.Stores[0].Path != "/data/1" {
		t.Errorf("%+v %s", c.Spec, c.NodeID)
	}
	if c.ServerAddress() != "127.0.0.1:8399" {
		t.Errorf("bind_addr resolves to %s", c.ServerAddress())
	}
	if c.TLS == nil || c.TLS.CA != "ca.pem" || !c.TLS.AnyClient || c.TLS.HTTPSAddress != "127.0.0.1:8543" {
		t.Errorf("TLS %+v", c.TLS)
	}
	if want := (Times{Raft: 3, Hold: 10 * time.Second, SessionTTLMin: 20 * time.Second}); c.Times != want {
		t.Errorf("times %+v", c.Times)
	}
	if !slices.ContainsFunc(c.Warnings, func(w string) bool { return strings.Contains(w, "cleanup_dead_servers") }) {
		t.Errorf("warnings %q", c.Warnings)
	}
	for _, key := range []string{"ports.serf_wan", "ui_config"} {
		if warnings := slices.Concat(said.Unknown, said.IgnoredWarnings(c)); !slices.ContainsFunc(warnings, func(w string) bool { return strings.Contains(w, key) }) {
			t.Errorf("%s is silently ignored: %q", key, warnings)
		}
	}
}

func TestTimesAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		`performance { raft_multiplier = 11 }`:                 "performance.raft_multiplier",
		`session_ttl_min = "soon"`:                             "session_ttl_min",
		`default_query_time = "5"`:                             "default_query_time",
		`bind_addr = "{{ GetNothing }}"`:                       "bind_addr",
		`tls { defaults { ca_file = "a" } }` + "\nca_file = 1": "ca_file",
	} {
		f := &File{}
		_, err := Decode(f, []byte("data_dir = \"/d\"\n"+text))
		if err == nil {
			_, err = f.Config()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}
