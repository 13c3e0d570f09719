// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

// The engine has the key of the newest CA exactly while auto_encrypt.allow_tls is set.
func TestSignerCopy(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	spec := &agentapi.Spec{}
	m := newManager(t, dir, spec)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	at, err := m.host.EngineFiles()
	check(err)
	for _, step := range []struct {
		rotation string
		allow    bool
	}{{"1", false}, {"1", true}, {"2", true}, {"2", false}} {
		spec.AutoEncrypt.AllowTLS = &step.allow
		check(m.keyring.MakeCA(pki.Owner{ClusterName: "orders", Cluster: ordersID, Node: "a"}, step.rotation, now))
		check(m.keyring.Issue(nil, "", now))
		_, err := m.installCertificates(at)
		check(err)
		held, err := m.keyring.Held(now)
		check(err)
		copies := pki.Dir(at.Certs())
		if _, err := copies.OpenSigner(held.CAs[:1], now); (err == nil) != step.allow || pki.Exists(copies.SignerKey()) != step.allow {
			t.Errorf("%+v: %v", step, err)
		}
	}
}
