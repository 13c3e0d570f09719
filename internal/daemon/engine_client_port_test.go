// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
)

func loadConsulClient(t *testing.T, dir, ports string) *engineconfig.Config {
	t.Helper()
	l := newLoader(&command.Env{Getenv: func(string) string { return "" }}, flag.NewFlagSet("agent", flag.ContinueOnError), engineconfig.ConsulDefaults)
	l.input.Fragments = []string{fmt.Sprintf("node_name = \"k\"\ndata_dir = %q\nports { %s }", dir, ports)}
	c, err := l.load()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A client node has the same port at every start. The upgraded cases fail without hasRunAsClient, and the second start of a new
// node fails without recordClientPort.
func TestClientNodeKeepsItsPort(t *testing.T) {
	for _, tc := range []struct {
		name, ports, want string
		files             []string
	}{
		{"new", "", "8301", nil},
		{"new, with a file of the servers", "server = 9300", "8301", nil},
		{"new, without a gossip port", "server = 9300 serf_lan = -1", "9300", nil},
		{"a directory of Consul", "", "8301", []string{"node-id", "serf", "services", "acl-tokens.json"}},
		{"upgraded", "", "8300", []string{"members.json"}},
		{"upgraded, with its own ports", "server = 9300 serf_lan = 9301", "9300", []string{"config-checked"}},
		{"upgraded, and moved by an operator", "", "8301", []string{"members.json", "use-serf-lan"}},
	} {
		dir := filepath.Join(t.TempDir(), "data")
		create := func(name string) {
			if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, name), nil, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range tc.files {
			create(name)
		}
		for _, start := range []string{"first", "second"} {
			c := loadConsulClient(t, dir, tc.ports)
			if c.Client.Advertise != "127.0.0.1:"+tc.want {
				t.Errorf("%s: the %s start advertises %s, want port %s", tc.name, start, c.Client.Advertise, tc.want)
			}
			if strict := hasStrictChecks(&engineconfig.File{Server: new(false), DataDir: dir}); strict != strings.HasPrefix(tc.name, "upgraded") {
				t.Errorf("%s: at the %s start, it has the strict checks: %t", tc.name, start, strict)
			}
			recordClientPort(c, hclog.NewNullLogger())
			create("members.json")
		}
	}
	if c := loadConsulClient(t, "", ""); c.Client.Advertise != "127.0.0.1:8300" {
		t.Errorf("without a directory, the node advertises %s", c.Client.Advertise)
	}
}

func TestGossipPortStaysWithTheAgent(t *testing.T) {
	for agent, wantOpen := range map[string]bool{`http_address = "127.0.0.1:8500"`: false, "": true} {
		l := newLoader(&command.Env{Getenv: func(string) string { return "" }}, flag.NewFlagSet("engine", flag.ContinueOnError), engineconfig.HoldfastDefaults)
		l.input.Fragments = []string{fmt.Sprintf(`server = false node_name = "k" data_dir = %q retry_join = ["127.0.0.9"]
			ports { http = 18500 serf_lan = 8301 } consul_agent { data_dir = %q %s }`, t.TempDir(), t.TempDir(), agent)}
		c, err := l.load()
		if err != nil {
			t.Fatal(err)
		}
		if open := listenersOf(c).Gossip != ""; open != wantOpen {
			t.Errorf("with %q, the node opens ports.serf_lan: %t", agent, open)
		}
	}
}

func TestUnreadableDirectoryDecidesNoPort(t *testing.T) {
	for _, name := range []string{gossipPortFile, "members.json"} {
		dir := t.TempDir()
		if err := os.Symlink(name, filepath.Join(dir, name)); err != nil { // a loop fails for root too
			t.Fatal(err)
		}
		l := newLoader(&command.Env{Getenv: func(string) string { return "" }}, flag.NewFlagSet("agent", flag.ContinueOnError), engineconfig.ConsulDefaults)
		l.input.Fragments = []string{fmt.Sprintf("node_name = \"k\"\ndata_dir = %q", dir)}
		if _, err := l.load(); !errors.Is(err, syscall.ELOOP) {
			t.Errorf("%s cannot be read, and the start returns %v", name, err)
		}
	}
}
