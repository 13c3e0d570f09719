// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/daemon/enroll"
	enrollauth "github.com/holdfastdb/terraform-provider-holdfast/internal/shared/authority"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// offlineCA is a cluster whose servers issue certificates without the key of their external CA.
type offlineCA struct {
	*enrolling
	ca        *testca.Cert
	gossipKey []byte
	https     map[string]string // addresses of the client nodes
	keyDir    string            // where each server looks for the key of the CA, under its own name
}

func withOfflineCA(t *testing.T, gossipKey string, open bool, test func(*testing.T, *offlineCA)) {
	virtual.Test(t, func(t *testing.T) {
		o := &offlineCA{enrolling: &enrolling{t: t}, ca: testca.New(t, "root"), https: map[string]string{}, keyDir: t.TempDir()}
		if gossipKey != "" {
			o.gossipKey = []byte(gossipKey)
		}
		o.Cluster = New(t, Options{ID: clusterID, Configure: func(cfg *node.Config) {
			gossiping(cfg)
			cfg.Gossip.Key = o.gossipKey
			if cfg.Node != "" {
				dir := o.issue("server.dc1.consul")
				certs, err := pki.Open(dir.Node(), pki.Identity{}, pki.Options{Server: true})
				o.check(err)
				cfg.Security, cfg.HTTPSAddress = certs, "127.0.0.1:0"
				cfg.Issuer = &enroll.Issuer{Certs: certs, ExternalKey: filepath.Join(o.keyDir, cfg.Node), KeyOptional: true, Open: open, TTL: time.Hour}
			}
		}})
		o.caFile = o.issue("cli.dc1.consul").CA()
		o.Put("a", "k", "v")
		o.awaitAuthorities()
		test(t, o)
	})
}

const someGossipKey = "0123456789abcdef"

func (o *offlineCA) issue(name string) pki.Dir {
	dir := filepath.Join(o.t.TempDir(), "certs")
	o.ca.Issue(name).Write(dir)
	return pki.Dir(dir)
}

func (o *offlineCA) authorities(server string) enrollauth.List {
	return enrollauth.In(o.Node(server).Settings().Settings)
}

// awaitAuthorities waits until every server has an authority that all trust, and that is not among those given.
func (o *offlineCA) awaitAuthorities(not ...enrollauth.Authority) {
	o.t.Helper()
	Eventually(o.t, "the authorities", func() error {
		for _, name := range o.Names() {
			own := o.Node(name).Stores().Authority
			if own == nil || slices.ContainsFunc(not, func(a enrollauth.Authority) bool { return a.ID() == own.ID }) {
				return fmt.Errorf("%s has %v", name, own)
			}
			for _, other := range o.Names() {
				if a, ok := o.authorities(other).Find(own.ID); !ok || !a.Active() {
					return fmt.Errorf("%s does not list that of %s", other, name)
				}
			}
		}
		return nil
	})
}

func (o *offlineCA) options(name, token string) enroll.Options {
	options := o.machine(name, token)
	options.GossipKey = o.gossipKey
	return options
}

func (o *offlineCA) join(options enroll.Options) (*node.Client, *enroll.Keeper) {
	o.t.Helper()
	k, err := enroll.Start(o.t.Context(), options)
	o.check(err)
	go k.Run(o.t.Context())
	return o.joinWith(options.Node, k, k.KeyID()), k
}

func (o *offlineCA) joinWith(name string, security node.Security, keyID string) *node.Client {
	o.t.Helper()
	o.https[name] = fmt.Sprint("127.0.0.1:", o.net.freePorts(o.t, 1)[0])
	cl := o.clientOn(&view{net: o.net, node: name}, name, "a", func(cfg *node.Config) {
		cfg.Security, cfg.HTTPSAddress, cfg.Gossip.KeyID, cfg.Gossip.Key = security, o.https[name], keyID, o.gossipKey
	})
	o.expect(name, api.HealthPassing)
	return cl
}

// rotate does what holdfast tls authority rotate does, and returns the previous authorities.
func (o *offlineCA) rotate(drop bool) enrollauth.List {
	o.t.Helper()
	before, change := o.authorities("a"), enrollauth.Change{}
	for _, a := range before {
		if drop {
			change.Drop(a)
		} else {
			change.Retire(a, time.Now())
		}
	}
	o.check(o.apiClientWithToken(o.root, "a").SetSettings(o.t.Context(), change))
	o.awaitAuthorities(before...)
	return before
}

func (o *offlineCA) keyFile(server string) string {
	return filepath.Join(o.Config(server).Stores[0].Path, "authority.key")
}

// signer returns the authority of a server with its key, as a thief of its data directory has it.
func (o *offlineCA) signer(server string) *enrollauth.Signer {
	key, err := pki.ReadKey(o.keyFile(server)) // which also checks the file's mode
	o.check(err)
	a, _ := o.authorities(server).Find(o.Node(server).Stores().Authority.ID)
	return &enrollauth.Signer{Authority: a, Key: key}
}

// handshake connects to a TLS listener of the API, and reports whether that accepts the certificate.
func (o *offlineCA) handshake(address string, cert tls.Certificate, cfg *tls.Config) error {
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil }
	conn := tls.Client(o.connect(address), cfg)
	defer func() { _ = conn.NetConn().Close() }()
	if _, err := io.WriteString(conn, "GET /v1/status/leader HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n"); err != nil {
		return err
	}
	_, err := conn.Read(make([]byte, 1))
	return err
}

func (o *offlineCA) admits(server string, cert tls.Certificate) bool {
	return o.handshake(o.Node(server).HTTPSAddr(), cert, &tls.Config{InsecureSkipVerify: true}) == nil // the server's checks are tested
}

// reports returns whether server a has a problem with a text.
func (o *offlineCA) reports(text string) bool {
	return slices.ContainsFunc(o.Node("a").Stores().Problems, func(p api.Problem) bool { return strings.Contains(p.What, text) })
}

func (o *offlineCA) awaitReport(text string, want bool) {
	o.t.Helper()
	Eventually(o.t, "the problem "+text, func() error {
		if o.reports(text) != want {
			return fmt.Errorf("it is reported: %t", !want)
		}
		return nil
	})
}

func issuerID(k *enroll.Keeper) string {
	id, _ := enrollauth.IssuerOf(k.Current().Leaf)
	return id
}

func TestAuthorityEnrollsWithCredentials(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for name, tc := range map[string]struct {
		gossipKey  string
		open, deny bool
		refusal    string // of a node without any credential
	}{
		"a gossip key":               {gossipKey: someGossipKey, open: true, refusal: "neither a token nor the gossip key"},
		"ACLs":                       {open: true, deny: true, refusal: "lacks permission 'node:write'"},
		"ACLs and a gossip key":      {gossipKey: someGossipKey, deny: true, refusal: "lacks permission 'node:write'"},
		"neither, under the profile": {open: true},
	} {
		t.Run(name, func(t *testing.T) {
			withOfflineCA(t, tc.gossipKey, tc.open, func(t *testing.T, o *offlineCA) {
				token := ""
				if tc.deny {
					o.enableACLs("deny")
					token = o.token("web", `node "web" { policy = "write" }`).SecretID
					o.refused("db", token, "lacks permission 'node:write'")
				}
				web, _ := o.join(o.options("web", token))
				o.awaitResponse(web, "/v1/kv/k?raw&token="+o.root, "v")
				if tc.refusal != "" {
					o.refused("db", "", tc.refusal)
				}
				reported := o.reports("anyone who reaches")
				if reported != (tc.refusal == "") {
					t.Errorf("open enrollment is reported: %t", reported)
				}
			})
		})
	}
	t.Run("neither", func(t *testing.T) {
		withOfflineCA(t, "", false, func(_ *testing.T, o *offlineCA) { o.refused("web", "", "neither a token nor the gossip key") })
	})
}

func TestAuthorityReportsAnonymousEnrollment(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	withOfflineCA(t, "", true, func(t *testing.T, o *offlineCA) {
		o.enableACLs("deny")
		o.awaitReport("anyone who reaches", false)
		policies := o.token("web", `node_prefix "web" { policy = "write" }`).Policies
		_, err := o.apiClientWithToken(o.root, "a").UpdateACLToken(t.Context(), api.ACLToken{AccessorID: "00000000-0000-0000-0000-000000000002", Policies: policies})
		o.check(err)
		o.awaitReport("anyone who reaches", true)
		o.join(o.options("web", ""))
	})
}

func TestAuthorityReportsUnusableKey(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	withOfflineCA(t, someGossipKey, false, func(t *testing.T, o *offlineCA) {
		const problem = "cannot use the key of its CA"
		file := filepath.Join(o.keyDir, "a")
		o.awaitReport(problem, false)
		o.check(os.WriteFile(file, testca.New(t, "other").Key, 0o600))
		o.awaitReport(problem, true)
		o.check(os.WriteFile(file, o.ca.Key, 0o600))
		o.awaitReport(problem, false)
		o.check(os.Chmod(file, 0o644))
		o.awaitReport(problem, true)
		o.check(os.Remove(file))
		o.awaitReport(problem, false)
	})
}

// A drop removes no member, because honest ones enroll again. A revocation removes one that does not.
func TestAuthorityDropNeedsRevocation(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	withOfflineCA(t, someGossipKey, false, func(t *testing.T, o *offlineCA) {
		k, err := enroll.Start(t.Context(), o.options("forged", ""))
		o.check(err)
		o.joinWith("forged", k, k.KeyID())
		o.rotate(true)
		time.Sleep(time.Minute) // virtual time
		o.expect("forged", api.HealthCritical)
		o.check(o.apiClientWithToken("", "a").SetSettings(t.Context(), map[string]*string{settings.RevokedNode + "forged": new("true")}))
		o.expect("forged", "")
	})
}

// As in Consul, the certificate is good for HTTPS in both directions. A node with a configured certificate learns the
// authorities too, but its HTTPS does not trust them.
func TestAuthorityCertificateIsUsable(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	withOfflineCA(t, someGossipKey, false, func(t *testing.T, o *offlineCA) {
		options := o.options("web", "")
		options.Hosts = []string{"web.example.com", "192.0.2.7", "server.dc1.consul"}
		_, k := o.join(options)
		_, other := o.join(o.options("db", ""))
		roots := pki.Trust{CAs: o.authorities("a").Certs()}.Pool()
		for host, valid := range map[string]bool{"web.example.com": true, "192.0.2.7": true, "localhost": true, "server.dc1.consul": false} {
			if err := o.handshake(o.https["web"], other.Current().Certificate(), &tls.Config{RootCAs: roots, ServerName: host}); (err == nil) != valid {
				t.Errorf("HTTPS of the client node as %s: %v", host, err)
			}
		}
		if !o.admits("b", k.Current().Certificate()) {
			t.Error("HTTPS of a server refuses the certificate")
		}

		fixed := openCerts(t, o.issue("client.dc1.consul"))
		go enroll.Follow(t.Context(), fixed, o.options("fixed", ""))
		o.joinWith("fixed", fixed, "")
		_ = o.handshake(o.https["web"], fixed.Current().Certificate(), withoutALPN(fixed.Dial("web"))) // it meets an unknown authority
		Eventually(t, "a node with a configured certificate to verify one that has enrolled", func() error {
			return o.handshake(o.https["web"], fixed.Current().Certificate(), withoutALPN(fixed.Dial("web")))
		})
		if err := o.handshake(o.https["fixed"], fixed.Current().Certificate(), &tls.Config{InsecureSkipVerify: true}); err != nil {
			t.Errorf("HTTPS of a node with a configured certificate refuses its own CA: %v", err)
		}
		if o.handshake(o.https["fixed"], k.Current().Certificate(), &tls.Config{InsecureSkipVerify: true}) == nil {
			t.Error("HTTPS of a node with a configured certificate accepts that of an authority")
		}

		o.check(o.apiClientWithToken("", "a").SetSettings(t.Context(), map[string]*string{settings.RevokedNode + "web": new("true")}))
		o.expect("web", "")
		if o.admits("a", k.Current().Certificate()) {
			t.Error("a revoked certificate is accepted")
		}
	})
}

func withoutALPN(cfg *tls.Config) *tls.Config {
	cfg.NextProtos = nil
	return cfg
}

// forge signs a certificate for a new key.
func (o *offlineCA) forge(template, parent *x509.Certificate, signer *ecdsa.PrivateKey) tls.Certificate {
	key, err := pki.NewKey()
	o.check(err)
	template.NotAfter = time.Now().Add(time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	o.check(err)
	leaf, err := x509.ParseCertificate(der)
	o.check(err)
	return tls.Certificate{Certificate: [][]byte{der, parent.Raw}, PrivateKey: key, Leaf: leaf}
}

// No certificate that the key of an authority signs is a server's.
func TestAuthorityCannotCreateServers(t *testing.T) {
	t.Parallel()
	withOfflineCA(t, someGossipKey, false, func(t *testing.T, o *offlineCA) {
		s := o.signer("b")
		server := openCerts(t, o.issue("server.dc1.consul"))
		server.Authorities().Set(o.authorities("a"))
		uri, err := url.Parse("holdfast://" + clusterID + "/node/b")
		o.check(err)
		subject := pkix.Name{CommonName: "b"}
		intermediate := o.forge(&x509.Certificate{Subject: pkix.Name{CommonName: "root"}, IsCA: true, BasicConstraintsValid: true}, s.Cert, s.Key)
		for name, cert := range map[string]tls.Certificate{
			"the name of a server": o.forge(&x509.Certificate{Subject: subject}, s.Cert, s.Key),
			"its DNS names":        o.forge(&x509.Certificate{Subject: subject, DNSNames: []string{"server.dc1.consul", "b.server.dc1.consul"}}, s.Cert, s.Key),
			"another datacenter":   o.forge(&x509.Certificate{Subject: subject, DNSNames: []string{"server.dc2.consul"}}, s.Cert, s.Key),
			"its URI":              o.forge(&x509.Certificate{Subject: subject, URIs: []*url.URL{uri}}, s.Cert, s.Key),
			"an intermediate":      o.forge(&x509.Certificate{Subject: subject, URIs: []*url.URL{uri}}, intermediate.Leaf, intermediate.PrivateKey.(*ecdsa.PrivateKey)),
			"the authority itself": {Certificate: [][]byte{s.Cert.Raw}, PrivateKey: s.Key, Leaf: s.Cert},
		} {
			state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert.Leaf}}
			if name == "an intermediate" {
				if o.admits("a", cert) {
					t.Error("an intermediate of the authority is accepted")
				}
			} else if id, clientNode, err := (pki.Scope{}).Identify(cert.Leaf, server.Current().CAs); err != nil || !clientNode || server.MayServe(state) {
				t.Errorf("%s: the holder is %+v, client node: %t, %v", name, id, clientNode, err)
			}
			if (credential{c: o.Cluster, name: "b", pair: &cert}).opens(kindRaft, kindAppend, kindForward, kindHTTP, kindTimeline, kindDiscovery, kindHello, kindDiagnostics, kindAPI, kindGossip) {
				t.Errorf("%s: the holder connects as a server", name)
			}
			lenient := pki.Scope{Rules: profile.TLSRules{Peers: profile.Peers{UnnamedClients: true, UnnamedServers: true}}}
			if _, clientNode, _ := lenient.Identify(cert.Leaf, server.Current().CAs); !clientNode && name != "an intermediate" {
				t.Errorf("%s: the holder is a server without verify_server_hostname", name)
			}
			if server.WANDial("").VerifyConnection(state) == nil {
				t.Errorf("%s: the holder is a server to other datacenters", name)
			}
		}
		client := o.forge(&x509.Certificate{Subject: pkix.Name{CommonName: "web"}}, s.Cert, s.Key)
		if !(credential{c: o.Cluster, name: "web", pair: &client}).opens(kindAPI) {
			t.Error("the same key cannot sign for a client node, so the test shows nothing")
		}

		foreign, err := enrollauth.New("a", enrollauth.Terms{ServerName: "server.dc1.consul"}, time.Now())
		o.check(err)
		change := enrollauth.Change{}
		change.Add(foreign.Authority)
		if err := o.apiClientWithToken("", "a").SetSettings(t.Context(), change); err == nil || !strings.Contains(err.Error(), "only servers add") {
			t.Errorf("a client adds an authority: %v", err)
		}
	})
}

func TestAuthorityRotation(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	withOfflineCA(t, someGossipKey, false, func(t *testing.T, o *offlineCA) {
		web, k := o.join(o.options("web", ""))
		o.expectResponse(web, "PUT /v1/session/create", `{"Name": "held"}`, http.StatusOK, "ID")
		first := k.Current().Certificate()
		retired := o.rotate(false)
		for end := time.Now().Add(5 * time.Minute); ; time.Sleep(2 * time.Second) { // virtual time
			o.expectResponse(web, "PUT /v1/kv/k", "v", http.StatusOK, "true")
			if _, old := retired.Find(issuerID(k)); !old {
				break
			}
			if time.Now().After(end) {
				t.Fatal("the node keeps the certificate of a retired authority")
			}
		}
		if !o.admits("a", first) {
			t.Error("the certificate of a retired authority is refused")
		}

		second := k.Current().Certificate()
		open := credential{c: o.Cluster, name: "web", pair: &second}.open(kindAPI, "web")
		dropped := o.rotate(true)
		o.check(open.SetDeadline(time.Now().Add(time.Second)))
		if _, err := open.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a connection of a dropped authority stays open: %v", err)
		}
		for _, name := range o.Names() {
			if o.admits(name, first) || o.admits(name, second) {
				t.Errorf("%s accepts a dropped authority", name)
			}
		}
		o.awaitResponse(web, "/v1/session/list", "held")
		if _, old := dropped.Find(issuerID(k)); old {
			t.Error("the node has not enrolled again")
		}
		o.expect("web", api.HealthPassing)
	})
}

// The authorities are trusted before a restarted server has a leader, and a lost key is replaced.
func TestAuthoritySurvivesRestarts(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	withOfflineCA(t, someGossipKey, false, func(t *testing.T, o *offlineCA) {
		options := o.options("web", "")
		web, k := o.join(options)
		before, cert := o.authorities("a"), k.Current().Leaf
		o.killAll(o.Names()...)
		o.Start("a")
		if !o.admits("a", k.Current().Certificate()) {
			t.Error("a server without a leader refuses the certificate")
		}
		if !(credential{c: o.Cluster, name: "web", pair: new(k.Current().Certificate())}).opens(kindAPI) {
			t.Error("its server port refuses the certificate")
		}
		again, err := enroll.Start(t.Context(), options)
		if o.check(err); len(again.Authorities().List()) != len(before) {
			t.Error("a client node forgets the authorities when it restarts")
		}

		o.check(os.Remove(o.keyFile("b")))
		o.Start("b")
		o.Start("c")
		o.awaitAuthorities(before[1])
		o.awaitResponse(web, "/v1/kv/k?raw", "v")
		for i, a := range before {
			if now, ok := o.authorities("a").Find(a.ID()); !ok || now.Active() == (i == 1) {
				t.Errorf("the authority of %s is listed: %t, and was retired at %v", a.Server(), ok, now.Retired)
			}
		}
		if !k.Current().Leaf.Equal(cert) {
			t.Error("the node has enrolled again")
		}
	})
}

func (o *offlineCA) snapshot() []byte {
	var archive bytes.Buffer
	o.check(o.apiClientWithToken(o.root, "a").SaveSnapshot(o.t.Context(), &archive, api.Read{}))
	return archive.Bytes()
}

// A restore keeps the cluster's authorities, and brings back none of the snapshot's time.
func TestAuthorityAfterRestore(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	withOfflineCA(t, someGossipKey, false, func(t *testing.T, o *offlineCA) {
		web, k := o.join(o.options("web", ""))
		archive := o.snapshot()
		restore := func(lost tls.Certificate) {
			t.Helper()
			o.Put("a", "k", "later")
			o.check(o.apiClientWithToken("", "a").RestoreSnapshot(t.Context(), bytes.NewReader(archive), int64(len(archive)), api.Restore{OtherCluster: true}))
			o.awaitAuthorities()
			o.awaitResponse(web, "/v1/kv/k?raw", "v")
			o.expect("web", api.HealthPassing)
			if o.admits("a", lost) {
				t.Error("the restore has brought back an authority")
			}
		}
		first := k.Current().Certificate()
		o.rotate(true)
		restore(first)

		second := k.Current().Certificate()
		o.rebuildAs(clusterID, o.Names()...)
		restore(second)
	})
}

// No response, snapshot or other file of a store has the key of an authority.
func TestAuthorityKeyIsOnlyInItsFile(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	withOfflineCA(t, someGossipKey, false, func(t *testing.T, o *offlineCA) {
		o.enableACLs("deny")
		web, _ := o.join(o.options("web", o.root))
		var forms [][]byte
		for _, name := range o.Names() {
			secret, err := o.signer(name).Key.Bytes()
			o.check(err)
			text, err := os.ReadFile(o.keyFile(name))
			o.check(err)
			forms = append(forms, secret, []byte(hex.EncodeToString(secret)), bytes.Split(text, []byte("\n"))[2])
			for shift := range 3 { // base64 has three alignments
				forms = append(forms, []byte(base64.StdEncoding.EncodeToString(secret[shift:shift+27])))
			}
		}
		reveals := func(data []byte) bool {
			if archive, err := gzip.NewReader(bytes.NewReader(data)); err == nil {
				archive.Multistream(false)
				data, _ = io.ReadAll(archive) // what can be read of it
			}
			return slices.ContainsFunc(forms, func(form []byte) bool { return bytes.Contains(data, form) })
		}
		if reveals(o.snapshot()) {
			t.Error("a saved snapshot has a key")
		}
		o.check(filepath.WalkDir(o.dir, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			if data, _ := os.ReadFile(path); reveals(data) != (entry.Name() == "authority.key") { // a temporary file may be gone
				t.Errorf("%s has a key: %t", path, reveals(data))
			}
			return nil
		}))
		for _, address := range []string{web.HTTPAddr(), o.Node("a").HTTPAddr()} {
			for _, request := range append([]string{"GET /ui/"}, routeRequests()...) {
				if reveals(o.fetch(address, request)) {
					t.Errorf("%s returns a key", request)
				}
			}
		}
	})
}

// fetch returns the headers and the body of a response to the management token, or what a stream sends at first.
func (o *offlineCA) fetch(address, request string) []byte {
	ctx, cancel := context.WithTimeout(o.t.Context(), 2*time.Second)
	defer cancel()
	method, path, _ := strings.Cut(request, " ")
	body := "{}"
	if method == http.MethodGet {
		body = ""
	}
	r, err := http.NewRequestWithContext(ctx, method, "http://"+address+path, strings.NewReader(body))
	o.check(err)
	r.Header.Set("X-Consul-Token", o.root)
	resp, err := o.http().Do(r)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	o.check(err)
	defer func() { _ = resp.Body.Close() }()
	text, _ := io.ReadAll(resp.Body) // a stream ends with the deadline
	return fmt.Append(text, resp.Header)
}
