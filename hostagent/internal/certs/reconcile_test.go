// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/status"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

const ordersID = "6f2d1c9e-7a53-4c1e-9a55-0f5b3d1c2e4f"

// newManager returns the Manager of a node that has the given spec and runs no engine. The test fails if the Manager
// requests a convergence.
func newManager(t *testing.T, dir string, spec *agentapi.Spec) *Manager {
	return New(dir, Host{
		Spec:        func() *agentapi.Spec { return spec },
		TakeTurn:    func(context.Context) (func(), error) { return func() {}, nil },
		Converge:    func() { t.Error("a convergence was requested") },
		EngineFiles: func() (nodedir.EngineFiles, error) { return nodedir.EngineFiles{Dir: dir, UID: -1, GID: -1}, nil },
		Disks:       new(status.Bounded),
	}, hclog.NewNullLogger())
}

// TestDue checks when a certificate is reissued.
func TestDue(t *testing.T) {
	now := time.Now()
	k := pki.NewKeyring(vfs.OS{}, pki.Dir(filepath.Join(t.TempDir(), "pki")))
	spec := func(change func(*agentapi.Spec)) *agentapi.Spec {
		s := &agentapi.Spec{Node: "a", BindAddress: "10.0.0.1", TLS: &agentapi.TLS{Hosts: []string{"db1.example.com", "2001:DB8::1"}, Rotation: "r"}}
		change(s)
		return s
	}
	same := spec(func(*agentapi.Spec) {})
	o := pki.Owner{ClusterName: "orders", Cluster: ordersID, Node: "a"}
	if err := k.MakeCA(o, "1", now); err != nil {
		t.Fatal(err)
	}
	hold := func(at time.Time) pki.Held {
		t.Helper()
		h, err := k.Held(at)
		if err != nil {
			t.Fatal(err)
		}
		return h
	}
	if why := due(same, hold(now), now); why != "no certificate found" {
		t.Errorf("without one: %q", why)
	}
	if err := k.Issue(certificateHosts(same), "r", now); err != nil {
		t.Fatal(err)
	}
	fresh := hold(now)
	if err := k.MakeCA(o, "2", now); err != nil {
		t.Fatal(err)
	}
	rotating := hold(now)
	third := pki.LeafLifetime / 3
	for _, tc := range []struct {
		name string
		spec *agentapi.Spec
		held pki.Held
		at   time.Time
		says string
	}{
		{"up to date", same, fresh, now, ""},
		{"another host", spec(func(s *agentapi.Spec) { s.TLS.Hosts = []string{"db2.example.com"} }), fresh, now, "localhost, but should be for 10.0.0.1, 127.0.0.1, ::1, a, a."},
		{"another address", spec(func(s *agentapi.Spec) { s.BindAddress = "10.0.0.2" }), fresh, now, "10.0.0.2"},
		{"another rotation", spec(func(s *agentapi.Spec) { s.TLS.Rotation = "s" }), fresh, now, "rotation has changed"},
		{"two thirds", same, fresh, now.Add(2*third - time.Hour), ""},
		{"the last third", same, fresh, now.Add(2*third + time.Hour), "last third"},
		{"expired", same, hold(now.Add(pki.LeafLifetime + time.Hour)), now.Add(pki.LeafLifetime + time.Hour), "expired"},
		// Other nodes may not trust the newest CA yet.
		{"of an older CA, in the last third", same, rotating, now.Add(2*third + time.Hour), ""},
		{"of an older CA, another rotation", spec(func(s *agentapi.Spec) { s.TLS.Rotation = "s" }), rotating, now, ""},
	} {
		if why := due(tc.spec, tc.held, tc.at); (why == "") != (tc.says == "") || !strings.Contains(why, tc.says) {
			t.Errorf("%s: %q", tc.name, why)
		}
	}
}

// An expiring CA is reported in time, as a problem that does not stop the engine.
func TestEndingCA(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for name, tc := range map[string]struct {
		left   time.Duration // remaining lifetime of the newest CA
		issuer string        // of the node's certificate; "old" has five days left
		says   string
	}{
		"years are left":              {left: caWarning},
		"weeks are left":              {left: caWarning - time.Hour, says: "it expires at 2026-05-30T11:00:00Z, in 89 days"},
		"expired":                     {left: -time.Hour, says: "it expired at 2026-03-01T11:00:00Z"},
		"in the middle of a rotation": {left: 2 * caWarning, issuer: "old", says: "it expires at 2026-03-06T12:00:00Z, in 5 days"},
		"the old one is not needed":   {left: 2 * caWarning, issuer: "new"},
	} {
		held := &agentapi.PKI{CAs: []agentapi.Certificate{{Fingerprint: "new", NotAfter: now.Add(tc.left)}, {Fingerprint: "old", NotAfter: now.Add(5 * 24 * time.Hour)}}}
		if tc.issuer != "" {
			held.Certificate = &agentapi.Certificate{Issuer: tc.issuer}
		}
		got := expiringCA(held, now)
		if tc.says == "" && len(got) > 0 || tc.says != "" && (len(got) != 1 || !strings.Contains(got[0].Why, tc.says) || !got[0].Beside) {
			t.Errorf("%s: %+v", name, got)
		}
	}
	if got := expiringCA(&agentapi.PKI{}, now); got != nil {
		t.Errorf("a node without a CA: %+v", got)
	}
}

// An old certificate is renewed without a convergence.
func TestRenew(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	old := now.Add(-pki.LeafLifetime * 3 / 4)
	spec := &agentapi.Spec{Cluster: agentapi.Cluster{Name: "orders", ID: ordersID}, Node: "a", BindAddress: "127.0.0.1", Ports: agentapi.Ports{HTTPS: 1}, TLS: &agentapi.TLS{}}
	m := newManager(t, dir, spec)
	if err := m.keyring.MakeCA(pki.Owner{ClusterName: "orders", Cluster: ordersID, Node: "a"}, "", old); err != nil {
		t.Fatal(err)
	}
	if err := m.keyring.Issue(certificateHosts(spec), "", old); err != nil {
		t.Fatal(err)
	}
	ops := m.Pending(spec)
	if len(ops) != 1 || ops[0].Part != agentapi.PartCertificates || !strings.Contains(ops[0].Text, "last third") {
		t.Errorf("%+v", ops)
	}
	m.Renew(t.Context())
	if ops := m.Pending(spec); len(ops) != 0 || m.Known() == nil || m.Known().Certificate.NotAfter.Before(now) {
		t.Errorf("%+v %+v", ops, m.Known())
	}
	if err := os.Remove(filepath.Join(dir, "certs", "ca.crt")); err != nil {
		t.Fatal(err)
	}
	if ops := m.Pending(spec); len(ops) != 1 || !strings.Contains(ops[0].Text, "copy ca.crt to ") {
		t.Errorf("%+v", ops)
	}
}

// If the engine runs as another user, its copies are accessible only to that user, in a directory that the user cannot
// write to.
func TestInstallForUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root")
	}
	dir := t.TempDir()
	m := newManager(t, dir, nil)
	now := time.Now()
	if err := m.keyring.MakeCA(pki.Owner{ClusterName: "orders", Cluster: ordersID, Node: "a"}, "", now); err != nil {
		t.Fatal(err)
	}
	if err := m.keyring.Issue([]string{"127.0.0.1"}, "", now); err != nil {
		t.Fatal(err)
	}
	at := nodedir.EngineFiles{Dir: filepath.Join(dir, "etc"), UID: 65534, GID: 65533}
	install := func(want bool) {
		t.Helper()
		changed, err := m.installCertificates(at)
		if err != nil || changed != want {
			t.Errorf("changed %v, %v", changed, err)
		}
	}
	install(true)
	install(false)
	want := map[string]struct {
		mode     os.FileMode
		uid, gid uint32
	}{"certs": {0o750, 0, 65533}, "certs/ca.crt": {0o600, 65534, 65533}, "certs/node.crt": {0o600, 65534, 65533}, "certs/node.key": {0o600, 65534, 65533}}
	for name, w := range want {
		fi, err := os.Lstat(filepath.Join(at.Dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if st := fi.Sys().(*syscall.Stat_t); fi.Mode().Perm() != w.mode || st.Uid != w.uid || st.Gid != w.gid {
			t.Errorf("%s: %v %d:%d", name, fi.Mode(), st.Uid, st.Gid)
		}
	}
	if entries, err := os.ReadDir(at.Certs()); err != nil || len(entries) != 3 {
		t.Errorf("%v %v", entries, err)
	}
	// Any modification of a copy is detected and repaired.
	for name, spoil := range map[string]func(path string) error{
		"mode":    func(p string) error { return os.Chmod(p, 0o644) },
		"owner":   func(p string) error { return os.Chown(p, 0, 0) },
		"content": func(p string) error { return os.Truncate(p, 10) },
		"missing": os.Remove,
		"a link":  func(p string) error { return os.Rename(p, p+".moved") },
	} {
		key := filepath.Join(at.Certs(), "node.key")
		if err := spoil(key); err != nil {
			t.Fatal(err)
		}
		if name == "a link" {
			if err := os.Symlink(key+".moved", key); err != nil {
				t.Fatal(err)
			}
		}
		if differ, err := m.copiesDiffer(at); err != nil || strings.Join(differ, ",") != "node.key" {
			t.Errorf("%s: %q differ, %v", name, differ, err)
		}
		install(true)
		install(false)
	}
	if _, err := pki.Load(pki.Dir(at.Certs()).Node(), pki.Identity{Cluster: ordersID, Role: pki.Node, Name: "a"}, now); err != nil {
		t.Error(err)
	}
}
