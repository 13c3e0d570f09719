// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// configured converts a JSON configuration to a spec.Cluster.
func configured(t *testing.T, config string) spec.Cluster {
	t.Helper()
	m := modelOf(t, config, nil)
	var more diag.Diagnostics
	d, ok := m.Desired(t.Context(), &more)
	if more.HasError() || !ok {
		t.Fatalf("%t, %v", ok, more)
	}
	return d
}

const (
	attributes = `"name": "orders", "ports": {"server": 8300, "http": 8500, "https": 8501}, "side_disk": {"size_gb": 25, "match": {"serial": "SIDE"}},
"raft_logstore": {"backend": "wal", "disable_log_cache": false, "verification": {"enabled": false, "interval": "60s"}, "boltdb": {"no_freelist_sync": false}, "wal": {"segment_size_mb": 64}},
"wal_failover": {"mode": "disabled"}, "log": {"level": "info"}, "server": {"leave_on_terminate": false, "skip_leave_on_interrupt": true, "rejoin_after_leave": true},
"stores": [{"disk": {"size_gb": 10, "match": {"name": "sdb"}, "wipe": {"type": "ext4", "uuid": "1"}}, "filesystem": "ext4"}, {"disk": {"size_gb": 20}, "filesystem": "xfs"}]`
	overSSH = `"ssh": {"user": "ops", "port": 2200}`
)

// TestConfigured checks that node attributes override the cluster's, and that TLS is enabled if any node has a
// non-loopback address.
func TestConfigured(t *testing.T) {
	d := configured(t, `{`+attributes+`, `+overSSH+`, "tls": {"ca_rotation": "1"}, "nodes": {
		"a": {"voter": true, "address": "10.0.0.1"},
		"b": {"voter": true, "address": "b.example.com", "cluster_address": "10.0.0.2", "user": "root", "port": 22, "host_keys": ["SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU"],
		      "stores": [{"match": {"wwn": "w"}}, {"wipe": {"type": "xfs", "uuid": "2"}}], "side_disk": {"match": {"size_bytes": 7}}}}}`)
	where := "ssh:a=ops@10.0.0.1:2200,b=root@b.example.com/10.0.0.2#SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU"
	if d.Location.String() != where || d.TLS == nil || d.CARotation != "1" || d.Ports.HTTPS != 8501 {
		t.Errorf("%+v", d)
	}
	sdb := platform.Device{Match: agentapi.DiskMatch{Name: "sdb"}, Wipe: &agentapi.DiskContent{Type: "ext4", UUID: "1"}}
	want := platform.Cluster{Name: "orders", ID: "an id", Ports: d.Ports, Binary: "/holdfast",
		Stores:   []platform.Disk{{SizeBytes: 10 * spec.GiB, FileSystem: "ext4"}, {SizeBytes: 20 * spec.GiB, FileSystem: "xfs"}},
		SideDisk: platform.Disk{SizeBytes: 25 * spec.GiB, FileSystem: "ext4"},
		Nodes: []platform.Node{
			{Name: "a", Voter: true, Stores: []platform.Device{sdb, {}}, SideDisk: platform.Device{Match: agentapi.DiskMatch{Serial: "SIDE"}}},
			{Name: "b", Voter: true, Stores: []platform.Device{{Match: agentapi.DiskMatch{WWN: "w"}, Wipe: sdb.Wipe}, {Wipe: &agentapi.DiskContent{Type: "xfs", UUID: "2"}}},
				SideDisk: platform.Device{Match: agentapi.DiskMatch{SizeBytes: 7}}},
		}}
	if diff := cmp.Diff(want, d.Platform("an id", "/holdfast", nil)); diff != "" {
		t.Error(diff)
	}
	if got := d.Endpoints(map[string]platform.Machine{"b": {Address: "10.0.0.2"}, "a": {Address: "fd00::1"}}); got["b"] != "https://10.0.0.2:8501" || got["a"] != "https://[fd00::1]:8501" {
		t.Errorf("%v", got)
	}

	// A different spelling of an address is the same location.
	a := configured(t, `{`+attributes+`, `+overSSH+`, "nodes": {"a": {"voter": true, "address": "FD00:0::1"}, "b": {"voter": true, "address": "B.example.com", "cluster_address": "::ffff:10.0.0.2"}}}`)
	b := configured(t, `{`+attributes+`, `+overSSH+`, "nodes": {"a": {"voter": true, "address": "fd00::1"}, "b": {"voter": true, "address": "b.example.com", "cluster_address": "10.0.0.2"}}}`)
	if diff := cmp.Diff(b.Location, a.Location); diff != "" || plan.Refusals(a, b, nil) != nil {
		t.Errorf("%s\n%v", diff, plan.Refusals(a, b, nil))
	}

	for nodes, secured := range map[string]bool{
		`"a": {"voter": true, "address": "10.0.0.1"}`:                                                                             true,
		`"a": {"voter": true, "address": "127.0.0.1", "cluster_address": "10.0.0.1"}`:                                             true,
		`"a": {"voter": true, "address": "127.0.0.1"}`:                                                                            false,
		`"a": {"voter": true, "address": "10.0.0.1", "cluster_address": "127.0.0.2"}, "b": {"voter": true, "address": "fd00::2"}`: true,
	} {
		d := configured(t, `{`+attributes+`, `+overSSH+`, "nodes": {`+nodes+`}}`)
		if (d.TLS != nil) != secured || (d.Ports.HTTPS != 0) != secured {
			t.Errorf("%s: certificates %v, port %d", nodes, d.TLS, d.Ports.HTTPS)
		}
	}
	d = configured(t, `{`+strings.NewReplacer(`, "match": {"serial": "SIDE"}`, "", `, "match": {"name": "sdb"}, "wipe": {"type": "ext4", "uuid": "1"}`, "").Replace(attributes)+
		`, "local": {"directory": "/srv/orders"}, "nodes": {"a": {"voter": true}}}`)
	if d.TLS != nil || d.Ports.HTTPS != 0 || d.Location.String() != "local:/srv/orders" {
		t.Errorf("on this machine: %+v", d)
	}
}

// TestSteps converts provisioning steps from the configuration to the agent's type and back.
func TestSteps(t *testing.T) {
	d := configured(t, `{`+attributes+`, `+overSSH+`, "nodes": {"a": {"voter": true, "address": "10.0.0.1"}}, "provision": [
		{"name": "f", "only": ["a"], "pause_before": "1s", "then": "all", "file": {"path": "/etc/f", "template": "{{.v}}{{.s}}", "vars": {"v": "1"}, "secret_vars": {"s": "x"}, "owner": "root", "group": "adm", "mode": "0640"}},
		{"name": "s", "except": ["a"], "timeout": "2m", "retries": 3, "backoff": "2s", "shell": {"inline": ["a", "b"], "env": {"E": "1"}, "secret_env": {"S": "x"}, "user": "ops", "dir": "/tmp", "valid_exit_codes": [0, 3]}},
		{"name": "c", "file": {"path": "/etc/c", "content": "c"}}, {"name": "t", "shell": {"script": "true"}}]}`)
	want := []agentapi.Step{
		{Name: "f", Only: []string{"a"}, PauseBefore: "1s", Then: "all", File: &agentapi.FileStep{Path: "/etc/f", Template: "{{.v}}{{.s}}", Vars: map[string]string{"v": "1"}, SecretVars: map[string]string{"s": "x"}, Owner: "root", Group: "adm", Mode: "0640"}},
		{Name: "s", Except: []string{"a"}, Timeout: "2m", Retries: 3, Backoff: "2s", Shell: &agentapi.ShellStep{Inline: []string{"a", "b"}, Env: map[string]string{"E": "1"}, SecretEnv: map[string]string{"S": "x"}, User: "ops", Dir: "/tmp", ValidExitCodes: []int{0, 3}}},
		{Name: "c", File: &agentapi.FileStep{Path: "/etc/c", Content: "c"}}, {Name: "t", Shell: &agentapi.ShellStep{Script: "true"}},
	}
	if diff := cmp.Diff(want, d.Provision); diff != "" {
		t.Error(diff)
	}
	for _, s := range want {
		if diff := cmp.Diff(s, steps.Of(s).Spec()); diff != "" {
			t.Errorf("round trip: %s", diff)
		}
	}
}
