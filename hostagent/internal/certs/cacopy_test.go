// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout/disk"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

// TestCACopy moves two data disks from one boot disk to the next. Either disk is enough to recover the current CAs.
func TestCACopy(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	spec := &agentapi.Spec{Cluster: agentapi.Cluster{Name: "orders", ID: ordersID}, Node: "a", TLS: &agentapi.TLS{}}
	var copies []string
	for range 2 {
		mount := t.TempDir()
		spec.Stores = append(spec.Stores, agentapi.StoreSpec{Path: filepath.Join(mount, "store"), Disk: &agentapi.Disk{Mount: mount}})
		copies = append(copies, filepath.Join(mount, disk.CADir))
	}
	boot := func(spec agentapi.Spec) (*Manager, []agentapi.Problem) {
		m := newManager(t, t.TempDir(), &spec)
		if p, _, err := m.readPKI(); err != nil || p.CACopy != agentapi.CACopyUnread {
			t.Fatalf("before the disks are read: %q, %v", p.CACopy, err)
		}
		return m, m.RecoverCA(&spec)
	}
	held := func(m *Manager) agentapi.PKI {
		p, _, err := m.readPKI()
		must(err)
		return p
	}

	m, _ := boot(*spec)
	if p := held(m); len(p.CAs) > 0 || p.CACopy != agentapi.CACopyMissing {
		t.Fatalf("with blank disks: %+v", p)
	}
	owner := pki.Owner{ClusterName: "orders", Cluster: ordersID, Node: "a"}
	for _, step := range []struct {
		name string
		do   func() error
	}{
		{"the first CA", func() error { return m.keyring.MakeCA(owner, "1", time.Now()) }},
		{"a rotation", func() error { return m.keyring.MakeCA(owner, "2", time.Now()) }},
		{"its end", func() error { return m.keyring.Forget(time.Now()) }},
		{"damage to a copy", func() error { return os.WriteFile(filepath.Join(copies[1], "pki.json"), []byte("{"), 0o600) }},
	} {
		must(step.do())
		must(m.CopyCA(spec))
		want := held(m)
		must(os.RemoveAll(copies[0]))
		next, problems := boot(*spec)
		got := held(next)
		if len(problems) > 0 || want.CACopy != agentapi.CACopyCurrent || !got.CAKey || got.CARotation != want.CARotation || !slices.Equal(fingerprints(got.CAs), fingerprints(want.CAs)) {
			t.Fatalf("after %s: recovered %+v, want %+v; problems: %v", step.name, got, want, problems)
		}
		m = next
	}

	other := *spec
	other.Node = "b"
	if b, _ := boot(other); len(held(b).CAs) > 0 {
		t.Error("another node imported the copy")
	}
	must(os.WriteFile(filepath.Join(copies[1], "host.key"), []byte("damaged"), 0o600))
	if m, problems := boot(*spec); len(problems) != 1 || held(m).CACopy != agentapi.CACopyUnread {
		t.Errorf("an unreadable copy counts as missing: %v", problems)
	}
}
