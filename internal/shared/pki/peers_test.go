// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

func tolerant(peers profile.Peers) Options {
	return Options{Scope: Scope{Rules: profile.TLSRules{Profile: profile.Consul, Peers: peers, IfUnnamed: peers, GossipKey: true}}}
}

var anyPeer = profile.Peers{UnnamedClients: true, UnnamedServers: true, Anonymous: true}

func TestRolesOfPeers(t *testing.T) {
	root := testca.New(t, "root")
	withUsage := func(usages ...x509.ExtKeyUsage) *testca.Cert {
		template := testca.Template("db1")
		template.ExtKeyUsage = usages
		return root.Sign(template, nil)
	}
	open := func(c *testca.Cert, peers profile.Peers) *Certs {
		paths := externalDir(t, root.Issue("db1")).Node()
		if c == nil {
			paths.Cert, paths.Key = "", ""
		} else {
			paths = externalDir(t, c).Node()
		}
		return must[*Certs](t)(Open(paths, Identity{Cluster: ours, Role: Node}, tolerant(peers)))
	}
	stranger := testca.New(t, "root").Issue("server.dc1.consul")
	stranger.Root = slices.Concat(stranger.Root, root.Root)
	// The columns are the rules of a server. In a cell, s is a server, c a client node, and - a refusal.
	rules := []profile.Peers{{}, {UnnamedClients: true}, {UnnamedClients: true, UnnamedServers: true}, {UnnamedClients: true, Anonymous: true}, anyPeer}
	for name, tc := range map[string]struct {
		cert  *testca.Cert
		roles string
		named bool
	}{
		"server":             {root.Issue("server.dc1.consul"), "sssss", true},
		"client node":        {root.Issue("client.dc1.consul"), "ccccc", true},
		"host name":          {root.Intermediate("issuing", time.Hour).Issue("db1"), "-cscs", false},
		"wildcard":           {root.Issue("*.dc1.consul"), "-ssss", false},
		"command line":       {root.Issue("cli.dc1.consul"), "-cccc", false},
		"another datacenter": {root.Issue("server.dc2.consul"), "-cscs", false},
		"no key usage":       {withUsage(), "-cscs", false},
		"only for clients":   {withUsage(x509.ExtKeyUsageClientAuth), "-cccc", false},
		"only for servers":   {withUsage(x509.ExtKeyUsageServerAuth), "---cs", false},
		"no certificate":     {nil, "---cc", false},
		"another CA":         {stranger, "-----", true},
	} {
		peer := open(tc.cert, anyPeer)
		state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{peer.Current().Leaf}}
		got := ""
		for _, peers := range rules {
			server := open(root.Issue("server.dc1.consul"), peers)
			switch {
			case connects(t, peer, server, "") != nil:
				got += "-"
				continue
			case server.MayServe(state):
				got += "s"
			default:
				got += "c"
			}
			if err := connects(t, server, peer, ""); err != nil || server.NamesRole(state) != tc.named {
				t.Errorf("%s with %+v: names its role: %t, the way back: %v", name, peers, server.NamesRole(state), err)
			}
		}
		if got != tc.roles {
			t.Errorf("%s: the roles are %s, not %s", name, got, tc.roles)
		}
	}
}

// A self-signed certificate is accepted without its chain, so no name in it may count.
func TestAnonymousCertificateGrantsNoRole(t *testing.T) {
	server := must[*Certs](t)(Open(externalDir(t, testca.New(t, "root").Issue("db1")).Node(), Identity{ours, Node, "a"}, tolerant(anyPeer)))
	template := testca.Template("server.dc1.consul", "a.server.dc1.consul")
	template.URIs = append(template.URIs, &anonymousURI)
	state := tls.ConnectionState{PeerCertificates: must[[]*x509.Certificate](t)(parseCerts(testca.New(t, "other").Sign(template, nil).Chain))}
	if name, _ := server.Node(state); name != "" || server.MayServe(state) || server.NamesRole(state) {
		t.Errorf("it is node %q, and may serve: %t", name, server.MayServe(state))
	}
}

func TestWeakFilesAreRefusedOrReported(t *testing.T) {
	root := testca.New(t, "root")
	replace := func(c *testca.Cert) func(Paths) error {
		return func(p Paths) error { return errors.Join(write(p.Cert, c.Chain), write(p.Key, c.Key)) }
	}
	expired := testca.Template("server.dc1.consul")
	expired.NotAfter = time.Now().Add(-time.Minute)
	for name, tc := range map[string]struct {
		weaken func(Paths) error
		flaw   profile.Flaw
	}{
		"a readable key":   {func(p Paths) error { return os.Chmod(p.Key, 0o644) }, profile.FileMode},
		"a writable CA":    {func(p Paths) error { return os.Chmod(p.CA, 0o664) }, profile.FileMode},
		"expired":          {replace(root.Sign(expired, nil)), profile.UnusableCertificate},
		"another CA":       {replace(testca.New(t, "other").Issue("server.dc1.consul")), profile.UnusableCertificate},
		"a client node's":  {replace(root.Issue("client.dc1.consul")), profile.UnusableCertificate},
		"only a host name": {replace(root.Issue("db1")), profile.UnusableCertificate},
	} {
		paths := externalDir(t, root.Issue("server.dc1.consul")).Node()
		options := tolerant(profile.Peers{UnnamedClients: true})
		options.Server = true
		want := Identity{ours, Node, "a"}
		running := must[*Certs](t)(Open(paths, want, options))
		check(t, tc.weaken(paths))
		if _, err := Open(paths, want, Options{Server: true}); err == nil {
			t.Errorf("%s: the profile holdfast accepts it", name)
		}
		if got := must[*Certs](t)(Open(paths, want, options)).Weaknesses(); len(got) != 1 || got[0].Flaw != tc.flaw || got[0].Next == "" {
			t.Errorf("%s: reported as %+v", name, got)
		}
		if err := running.Reload(); (err != nil) != (tc.flaw == profile.UnusableCertificate) {
			t.Errorf("%s: a reload returns %v", name, err)
		}
	}
}

func TestOneFileWithCertificateAndKey(t *testing.T) {
	cert := testca.New(t, "root").Issue("server.dc1.consul")
	paths := externalDir(t, cert).Node()
	paths.Cert = paths.Key
	check(t, write(paths.Key, slices.Concat(cert.Key, cert.Chain)))
	if got := must[*Certs](t)(Open(paths, Identity{ours, Node, "a"}, tolerant(profile.Peers{}))).Weaknesses(); len(got) > 0 {
		t.Errorf("reported as %+v", got)
	}
}

func TestNamedClients(t *testing.T) {
	root := testca.New(t, "root")
	options := tolerant(profile.Peers{UnnamedClients: true})
	options.Scope.Rules.NamedClients = true
	open := func(name string) *Certs {
		return must[*Certs](t)(Open(externalDir(t, root.Issue(name)).Node(), Identity{Cluster: ours, Role: Node}, options))
	}
	server := open("server.dc1.consul")
	for name, want := range map[string]bool{"cli.dc1.consul": false, "app": false, "client.dc1.consul": true, "*.dc1.consul": true} {
		if err := connects(t, open(name), server, ""); (err == nil) != want {
			t.Errorf("%s at the server port: %v", name, err)
		}
	}
}

func TestReloadAdmitsNoMorePeers(t *testing.T) {
	root := testca.New(t, "root")
	for _, name := range []string{"server.dc1.consul", "client.dc1.consul"} {
		options := tolerant(profile.Peers{UnnamedClients: true})
		options.Scope.Rules.IfUnnamed = anyPeer
		options.Server = name == "server.dc1.consul"
		paths := externalDir(t, root.Issue(name)).Node()
		running := must[*Certs](t)(Open(paths, Identity{ours, Node, "a"}, options))
		unnamed := root.Issue("db1")
		check(t, errors.Join(write(paths.Cert, unnamed.Chain), write(paths.Key, unnamed.Key)))
		err := running.Reload()
		if peers := running.Current().scope.Rules.Peers; (err != nil) != options.Server || peers != options.Scope.Rules.Peers {
			t.Errorf("%s: the reload returns %v, and the node accepts %+v", name, err, peers)
		}
	}
}
