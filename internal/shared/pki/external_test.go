// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

func externalDir(t *testing.T, c *testca.Cert) Dir {
	d := Dir(filepath.Join(t.TempDir(), "certs"))
	c.Write(string(d))
	return d
}

func TestExternalCertificates(t *testing.T) {
	const server = "server.dc1.consul"
	root := testca.New(t, "root")
	issuing := root.Intermediate("policy", 20*time.Hour).Intermediate("issuing", 18*time.Hour)
	changed := func(change func(*x509.Certificate)) *testca.Cert {
		template := testca.Template(server)
		change(template)
		return root.Sign(template, nil)
	}
	withKey := func(key crypto.Signer) *testca.Cert { return root.Sign(testca.Template(server), key) }
	noIntermediates, otherKey, otherRoot := issuing.Issue(server), root.Issue(server), testca.New(t, "other").Issue(server)
	noIntermediates.Chain = EncodeCerts(must[[]*x509.Certificate](t)(parseCerts(noIntermediates.Chain))[0])
	otherKey.Key, otherRoot.Root = otherRoot.Key, root.Root
	for _, tc := range []struct {
		name       string
		cert       *testca.Cert
		scope      Scope
		clientNode bool
		refused    string // the field
	}{
		{name: "server", cert: root.Issue(server, "localhost")},
		{name: "client node", cert: root.Issue("client.dc1.consul"), clientNode: true},
		{name: "intermediates", cert: issuing.Issue(server)},
		{name: "for this node", cert: root.Issue(server, "a."+server)},
		{name: "datacenter and domain", cert: root.Issue("server.east.example.com"), scope: Scope{Datacenter: "East", Domain: "example.com."}},
		{name: "RSA", cert: withKey(must[*rsa.PrivateKey](t)(rsa.GenerateKey(rand.Reader, 2048)))},
		{name: "Ed25519", cert: withKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))},
		{name: "for another node", cert: root.Issue(server, "b."+server), refused: "name"},
		{name: "another datacenter", cert: root.Issue("server.dc2.consul"), refused: "the list of DNS names"},
		{name: "wildcard", cert: root.Issue("*.dc1.consul"), refused: "the list of DNS names"},
		{name: "API client", cert: root.Issue("cli.dc1.consul"), refused: "the list of DNS names"},
		{name: "URI of the cluster's own CA", refused: "the list of DNS names", cert: changed(func(c *x509.Certificate) {
			c.DNSNames, c.URIs = nil, []*url.URL{Identity{ours, Node, "a"}.uri()}
		})},
		{name: "server authentication only", cert: changed(func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] }), refused: "the CA"},
		{name: "expired", cert: changed(func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }), refused: "valid until"},
		{name: "intermediates missing", cert: noIntermediates, refused: "the CA"},
		{name: "another root", cert: otherRoot, refused: "the CA"},
		{name: "another key", cert: otherKey, refused: "the key"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			b, err := tc.scope.Load(externalDir(t, tc.cert).Node(), Identity{ours, Node, "a"}, time.Now())
			if tc.refused != "" {
				if r, ok := errors.AsType[*Refusal](err); !ok || r.Field != tc.refused || r.Next == "" {
					t.Errorf("got %v, want a refusal of %s", err, tc.refused)
				}
				return
			}
			check(t, err)
			if b.Self != (Identity{ours, Node, "a"}) || b.ClientNode != tc.clientNode {
				t.Errorf("loaded as %v, client node %t", b.Self, b.ClientNode)
			}
		})
	}
}

// connects returns the error of a handshake on the server port.
func connects(t *testing.T, from, to *Certs, name string) error {
	ln := must[net.Listener](t)(tls.Listen("tcp", "127.0.0.1:0", to.Server()))
	defer func() { _ = ln.Close() }()
	go func() {
		if conn, err := ln.Accept(); err == nil {
			_, _ = conn.Write([]byte{0}) // only after a successful handshake
			_ = conn.Close()
		}
	}()
	conn, err := (&tls.Dialer{Config: from.Dial(name)}).DialContext(t.Context(), "tcp", ln.Addr().String())
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	_, err = io.ReadFull(conn, make([]byte, 1))
	return err
}

// A running cluster moves from its own CA to an external one, and the nodes trust each other after every reload.
func TestMoveToExternalCA(t *testing.T) {
	own := must[*CA](t)(NewCA(ours, time.Now(), CALifetime))
	issuing := testca.New(t, "root").Intermediate("issuing", 13*time.Hour)
	dirs, certs := map[string]Dir{}, map[string]*Certs{}
	for _, name := range []string{"a", "b"} {
		d, key := Dir(filepath.Join(t.TempDir(), name)), newKey(t)
		cert := must[*x509.Certificate](t)(own.Sign(key.Public(), Identity{ours, Node, name}, nil, time.Now(), LeafLifetime))
		check(t, errors.Join(d.Make(), WriteCerts(d.CA(), own.Cert), WriteCerts(d.Node().Cert, cert), WriteKey(d.Node().Key, key)))
		dirs[name], certs[name] = d, must[*Certs](t)(Open(d.Node(), Identity{ours, Node, name}, Options{Server: true}))
	}
	install := func(name string, c *testca.Cert) {
		check(t, errors.Join(write(dirs[name].Node().Cert, c.Chain), write(dirs[name].Node().Key, c.Key)))
	}
	for step, do := range []func(name string){
		func(name string) {
			check(t, write(dirs[name].CA(), slices.Concat(issuing.Root, EncodeCerts(own.Cert))))
		},
		func(name string) { install(name, issuing.Issue("server.dc1.consul", name+".server.dc1.consul")) },
		func(name string) { check(t, os.WriteFile(dirs[name].CA(), issuing.Root, 0o600)) },
	} {
		for _, name := range []string{"a", "b"} {
			do(name)
			check(t, certs[name].Reload())
			if err := errors.Join(connects(t, certs["a"], certs["b"], "b"), connects(t, certs["b"], certs["a"], "a")); err != nil {
				t.Errorf("step %d on %s: %v", step, name, err)
			}
			if connects(t, certs["a"], certs["b"], "c") == nil {
				t.Errorf("step %d on %s: b passes for c", step, name)
			}
		}
	}
	if got := certs["a"].InUse()["ca"].Subject.CommonName; got != "issuing" {
		t.Errorf("the CA that expires first is reported as %q", got)
	}
	stranger := testca.New(t, "root").Issue("server.dc1.consul")
	stranger.Root = slices.Concat(stranger.Root, issuing.Root)
	other := must[*Certs](t)(Open(externalDir(t, stranger).Node(), Identity{ours, Node, "b"}, Options{}))
	if connects(t, certs["a"], other, "b") == nil || connects(t, other, certs["a"], "a") == nil {
		t.Error("a certificate of another CA is accepted")
	}
	install("a", issuing.Issue("client.dc1.consul"))
	if r, ok := errors.AsType[*Refusal](certs["a"].Reload()); !ok || r.Field != "role" || certs["a"].Current().ClientNode {
		t.Errorf("a server loads the certificate of a client node: %v", r)
	}
}
