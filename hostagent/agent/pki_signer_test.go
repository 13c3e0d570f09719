// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
)

// The engine has the key of the newest CA exactly while auto_encrypt.allow_tls is set.
func TestSignerCopy(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	a := &Agent{opts: Options{Dir: dir}, log: hclog.NewNullLogger(), keyring: pki.NewKeyring(vfs.OS{}, pki.Dir(filepath.Join(dir, nodedir.PKIDir)))}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	at, err := a.place()
	check(err)
	for _, step := range []struct {
		rotation string
		allow    bool
	}{{"1", false}, {"1", true}, {"2", true}, {"2", false}} {
		a.mu.spec = &agentapi.Spec{Options: agentapi.Options{AutoEncrypt: agentapi.AutoEncrypt{AllowTLS: &step.allow}}}
		check(a.keyring.MakeCA(pki.Owner{ClusterName: "orders", Cluster: ordersID, Node: "a"}, step.rotation, now))
		check(a.keyring.Issue(nil, "", now))
		_, err := a.installCertificates(at)
		check(err)
		held, err := a.keyring.Held(now)
		check(err)
		copies := pki.Dir(at.Certs())
		if _, err := copies.OpenSigner(held.CAs[:1], now); (err == nil) != step.allow || pki.Exists(copies.SignerKey()) != step.allow {
			t.Errorf("%+v: %v", step, err)
		}
	}
}
