// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package file

import (
	"fmt"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

func TestOptions(t *testing.T) {
	const key = "X4SYOinf2pTAcAHRhpj7dA=="
	const text = `
name  = "orders"
local = { directory = "/srv/orders" }
nodes = { a = { locality = "zone=a" } }
ports = { dns = 8600 }

datacenter         = "east"
performance        = { raft_multiplier = 2, http_fast_path = false }
log_sinks          = [{ name = "audit", type = "file", channels = "audit" }]
gossip_key         = "` + key + `"
gossip_key_version = 1
`
	c, err := Parse([]byte(text), "/")
	if err != nil {
		t.Fatal(err)
	}
	want := options.Options{Datacenter: "east", GossipKeyVersion: "1", Performance: options.Performance{RaftMultiplier: 2, HTTPFastPath: new(false)},
		LogSinks: []options.LogSink{{Name: "audit", Type: "file", Channels: "audit"}}}
	if diff := cmp.Diff(want, c.Spec.Options); diff != "" {
		t.Error(diff)
	}
	if c.Spec.Ports.DNS != 8600 || c.Spec.Nodes["a"].Locality != "zone=a" || c.Secrets[agentapi.GossipKeySecret] != key {
		t.Errorf("%+v", c)
	}
	for _, tc := range [][3]string{
		{"raft_multiplier = 2", "raft_multiplier = 20", `line 8: performance.raft_multiplier = "20": too large`},
		{"8600", "53", `line 5: ports.dns = "53": not an unprivileged port`},
		{"zone=a", "a", `line 4: nodes.a.locality = "a"`},
		{"gossip_key_version = 1", "", "line 10: gossip_key is set without gossip_key_version"},
		{"dA==", "", "line 10: gossip_key is not 16, 24 or 32 bytes in base64"},
		{"gossip_key_version = 1", "verify_incoming = false", "verify_incoming is set, but the cluster is on this machine"},
	} {
		_, err := Parse([]byte(strings.Replace(text, tc[0], tc[1], 1)), "/")
		if err == nil || !strings.Contains(err.Error(), tc[2]) || strings.Contains(err.Error(), key[:8]) {
			t.Errorf("with %q: %v", tc[1], err)
		}
	}
}

func TestBackupKeys(t *testing.T) {
	id, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	secret, public := id.String(), id.Recipient().String()
	parse := func(recipient, identity string) (*Cluster, error) {
		return Parse(fmt.Appendf(nil, `name = "orders"
local = { directory = "/srv/orders" }
nodes = { a = {} }
backup = { destination = "file:///backup", recipients = [%q] }
restore_identity = %q`, recipient, identity), "/")
	}
	if c, err := parse(public, secret); err != nil || c.Spec.Backup.Recipients != public || string(c.Spec.RestoreIdentity) != secret {
		t.Errorf("%+v, %v", c, err)
	}
	_, err = parse(secret, secret+"X")
	if text := fmt.Sprint(err); !strings.Contains(text, "line 4: backup.recipients") || !strings.Contains(text, "line 5: restore_identity") || strings.Contains(text, secret[20:]) {
		t.Errorf("with invalid keys: %v", err)
	}
}
