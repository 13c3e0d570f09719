// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enroll

import (
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

// useExternal gives the server a certificate of an external CA, and the key of a CA. It returns the options of a new machine.
func (s *server) useExternal(own, signer *testca.Cert) Options {
	d := pki.Dir(filepath.Join(s.t.TempDir(), "certs"))
	own.Write(string(d))
	key := filepath.Join(string(d), "ca-key.pem")
	if err := os.WriteFile(key, signer.Key, 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.issuer.Store(&Issuer{Certs: must(pki.Open(d.Node(), pki.Identity{}, pki.Options{})), ExternalKey: key, TTL: time.Hour})
	o := s.image(newCA())
	o.CAFile = d.CA()
	return o
}

func TestExternalCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ca := &server{t: t}, testca.New(t, "root")
		o := s.useExternal(ca.Intermediate("servers", 20*time.Hour).Issue("server.dc1.consul"), ca)
		k := run(t, o)
		if b := k.Current(); !b.ClientNode || b.Self.Name != o.Node {
			t.Errorf("the certificate is for %+v, client node: %t", b.Self, b.ClientNode)
		}
		if _, err := pki.Open(o.Dir.Node(), pki.Identity{Role: pki.Node, Name: "web-2"}, pki.Options{}); err == nil {
			t.Error("another node can use the certificate")
		}
		time.Sleep(100 * time.Minute)
		if n := s.tokens.Load(); n != 3 || time.Until(k.Current().Leaf.NotAfter) < 20*time.Minute {
			t.Errorf("%d requests in 100 minutes, want 3; the certificate expires at %v", n, k.Current().Leaf.NotAfter)
		}
		s.issuer.Store(nil)
		if restarted := must(Start(t.Context(), o)); restarted.KeyID() != k.KeyID() {
			t.Error("the node has another key after a restart")
		}
	})
}

func TestExternalCAIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ca := &server{t: t}, testca.New(t, "root")
		for _, name := range []string{"client.dc1.consul", "server.dc2.consul", "app"} {
			o := s.useExternal(ca.Issue(name), ca)
			k := &Keeper{opts: o}
			if err := k.openKey(); err != nil {
				t.Fatal(err)
			}
			if err := k.exchange(t.Context(), "a:8300", trust{configured: k.loadCAs(o.CAFile)}, true); err == nil || s.tokens.Load() > 0 {
				t.Errorf("%s has received the token: %v", name, err)
			}
		}
		s.useExternal(ca.Issue("server.dc1.consul"), testca.New(t, "other"))
		issuer := s.issuer.Load()
		if _, refused := errors.AsType[*pki.Refusal](issuer.Check()); !refused {
			t.Errorf("with the key of another CA: %v", issuer.Check())
		}
		issuer.ExternalKey += ".missing"
		if _, refused := errors.AsType[*enrollproto.Refusal](issuer.Check()); !refused {
			t.Errorf("without a key: %v", issuer.Check())
		}
	})
}

func TestNodeLearnsWhetherServersHaveNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := testca.New(t, "root")
		files := pki.Dir(filepath.Join(t.TempDir(), "app"))
		ca.Issue("app").Write(string(files))
		app := tls.ConnectionState{PeerCertificates: must(pki.ReadCerts(files.Node().Cert))}
		lenient := profile.Peers{UnnamedClients: true, UnnamedServers: true}
		for _, tc := range []struct {
			server           string
			learns, mayServe bool
		}{{"server.dc1.consul", true, false}, {"*.dc1.consul", true, false}, {"db1", true, true}, {"server.dc1.consul", false, true}} {
			s := &server{t: t}
			o := s.useExternal(ca.Issue(tc.server), ca)
			o.TLS.Scope.Rules = profile.TLSRules{Profile: profile.Consul, Peers: lenient, IfUnnamed: lenient, LearnsServerCheck: tc.learns}
			for _, start := range []string{"first", "second"} {
				if got := must(Start(t.Context(), o)).MayServe(app); got != tc.mayServe {
					t.Errorf("%+v: after the %s start, an application may serve: %t", tc, start, got)
				}
				s.issuer.Store(nil)
			}
		}
	})
}
