// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

// accessOf decodes the "ssh" attribute from JSON.
func accessOf(t *testing.T, config string) Access {
	t.Helper()
	kind := sshAttribute().GetType()
	v, err := (&tfprotov6.DynamicValue{JSON: []byte(config)}).Unmarshal(kind.TerraformType(t.Context()))
	if err != nil {
		t.Fatal(err)
	}
	o, err := kind.ValueFromTerraform(t.Context(), v)
	if err != nil {
		t.Fatal(err)
	}
	var ds diag.Diagnostics
	a, unknown := access(t.Context(), o.(types.Object), &ds)
	if ds.HasError() || unknown != "" {
		t.Fatalf("%v, %q", ds, unknown)
	}
	return a
}

// TestAccess checks that a jump host inherits the machines' key and known hosts unless it overrides them, and that the
// user's known_hosts file is used if it exists.
func TestAccess(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	own := filepath.Join(home, ".ssh", "known_hosts")

	if diff := cmp.Diff(Access{Key: sshhost.Key{PEM: []byte{}}, KnownHosts: sshhost.DefaultKnownHosts(false)}, accessOf(t, `null`)); diff != "" {
		t.Errorf("with a null attribute: %s", diff)
	}
	if a := accessOf(t, `{"record_host_keys": true}`); a.KnownHosts[0] != own || !a.Record {
		t.Errorf("with record_host_keys: %+v", a)
	}
	if err := os.MkdirAll(filepath.Dir(own), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(own, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	files := sshhost.DefaultKnownHosts(false)
	if len(files) == 0 || files[0] != own {
		t.Errorf("the user's files are %q", files)
	}
	key := sshhost.Key{PEM: []byte{}, File: "~/.ssh/key", Passphrase: "open"}
	want := Access{Key: key, KnownHosts: files, Jump: []sshhost.Endpoint{
		{User: "ops", Address: "jump", Port: 2222, Key: key, HostKey: sshhost.HostKey{Files: files}},
		{User: "ops", Address: "next", Key: sshhost.Key{File: "other", Passphrase: "open"}, HostKey: sshhost.HostKey{Given: []string{"SHA256:x"}}},
	}}
	got := accessOf(t, `{"private_key_file": "~/.ssh/key", "private_key_passphrase": "open", "jump": [
		{"user": "ops", "address": "jump", "port": 2222}, {"user": "ops", "address": "next", "host_keys": ["SHA256:x"], "private_key_file": "other"}]}`)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// TestOverSSH checks that the real platform accepts the settings of the location and the provider, and reports missing
// ones before it connects.
func TestOverSSH(t *testing.T) {
	machines := map[string]spec.Machine{"a": {User: "ops", Address: "10.0.0.1", Port: 22, HostKeys: []string{"SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU"}}}
	p, err := overSSH(Access{}, machines)
	if err != nil || p == nil {
		t.Fatal(err)
	}
	machines["b"] = spec.Machine{User: "ops", Address: "10.0.0.2", Port: 22}
	if _, err := overSSH(Access{}, machines); !errors.Is(err, sshhost.ErrConfig) || !strings.Contains(err.Error(), "node b") {
		t.Errorf("without a host key: %v", err)
	}
	h := &holdfast{ssh: func(Access, map[string]spec.Machine) (platform.Platform, error) { return nil, nil }}
	if _, err := h.opener(Access{}, nil, "ssh.private_key")(machines); !errors.Is(err, env.ErrUnknown) || !strings.Contains(err.Error(), "ssh.private_key") {
		t.Errorf("with an unknown key: %v", err)
	}
}
