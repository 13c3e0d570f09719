// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/authority"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// PollInterval is the maximum delay before a replaced file is noticed without a signal.
const PollInterval = 10 * time.Second

// Certs holds the certificates of a process and keeps them up to date. The listener configurations that it returns use
// the most recently loaded certificates for every handshake.
//
// Certs starts no goroutines. Its owner runs Watch.
type Certs struct {
	paths   Paths
	want    Identity
	options Options
	current atomic.Pointer[Bundle]
	wake    chan struct{} // Wake → Watch; depth 1; never closed

	authorities authority.Trust

	mu struct {
		sync.Mutex // held during file reads, which may stall; handshakes never take it
		seen       stamp
		failure    string // the last error, so that it is logged only once
	}
}

// Options configures Certs.
type Options struct {
	// AnyClient admits HTTPS clients without a certificate. Connections between nodes always require one.
	AnyClient bool
	// AllowTLS12 lets HTTPS clients use TLS 1.2, with CipherSuites or else Go's defaults. Nodes always use TLS 1.3.
	AllowTLS12   bool
	CipherSuites []uint16
	// HTTPSOnly accepts any certificate, such as one of a public CA, for use with the method HTTPS alone. The CA file then
	// verifies only clients, and may be omitted with AnyClient.
	HTTPSOnly bool
	// Server refuses a client node's certificate.
	Server bool
	// Scope assigns roles to certificates of external CAs.
	Scope  Scope
	Logger hclog.Logger
	now    func() time.Time // time.Now by default
}

// Open loads the certificates. It fails if Scope.Load does.
func Open(paths Paths, want Identity, options Options) (*Certs, error) {
	if options.Logger == nil {
		options.Logger = hclog.NewNullLogger()
	}
	if options.now == nil {
		options.now = time.Now
	}
	c := &Certs{paths: paths, want: want, options: options, wake: make(chan struct{}, 1)}
	seen := stampOf(paths)
	b, err := c.load()
	if err != nil {
		return nil, err
	}
	c.activate(b)
	c.mu.seen = seen
	return c, nil
}

func (c *Certs) load() (*Bundle, error) {
	scope := c.options.Scope
	if c.options.HTTPSOnly {
		return scope.loadHTTPS(c.paths, c.options.now())
	}
	if running := c.Current(); running != nil { // other files must not admit more peers: a server refuses those that would need it
		scope.Rules = scope.Rules.Within(running.scope.Rules.Peers)
	}
	b, err := scope.Load(c.paths, c.want, c.options.now())
	if err != nil {
		return nil, err
	}
	in := scope.inspect()
	if c.options.Server && b.ClientNode {
		refusal := &Refusal{File: c.paths.Cert, Field: "role", Have: "client node", Want: "that of a server",
			Next: "Set server = false, or issue a server's certificate for this node."}
		if !hasExternalIssuer(b.Leaf, b.CAs) || in.judge(profile.UnusableCertificate, refusal) != nil {
			return nil, refusal
		}
	}
	b.weaknesses = slices.Concat(b.weaknesses, in.Admitted, b.peerWeaknesses(c.options.Server))
	return b, nil
}

// unusable returns why other nodes would refuse the certificate, or nil.
func (b *Bundle) unusable() error {
	for _, w := range b.weaknesses {
		if w.Flaw == profile.UnusableCertificate {
			return errors.New(w.String())
		}
	}
	return nil
}

// activate makes b the current bundle, and logs its new weaknesses.
func (c *Certs) activate(b *Bundle) {
	previous := c.current.Swap(b)
	for _, w := range b.weaknesses {
		if previous == nil || !slices.Contains(previous.weaknesses, w) {
			c.options.Logger.Warn(w.String(), "next", w.Next)
		}
	}
}

// Current returns the most recently loaded certificates.
func (c *Certs) Current() *Bundle { return c.current.Load() }

// Reload reads the files again. If they are refused, the previous certificates remain active. Open connections are not
// affected in either case. A reload never adds to the kinds of peers that the node accepts.
func (c *Certs) Reload() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reloadLocked(stampOf(c.paths))
}

func (c *Certs) reloadLocked(seen stamp) error {
	b, err := c.load()
	if err == nil && c.Current().unusable() == nil { // a rotation may have replaced only some of the files
		err = b.unusable()
	}
	if err != nil {
		return err // seen is not updated, so the next poll retries
	}
	c.mu.seen, c.mu.failure = seen, ""
	c.activate(b)
	c.options.Logger.Info("certificates loaded", "name", b.Self.Name, "valid_until", instant(b.Leaf.NotAfter),
		"ca_valid_until", instant(b.signer.NotAfter), "cas", len(b.CAs))
	return nil
}

// poll reloads the files if one was replaced since the last load. The parameter must forces a reload.
func (c *Certs) poll(must bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	seen := stampOf(c.paths)
	if seen.same(&c.mu.seen) && !must {
		return
	}
	if err := c.reloadLocked(seen); err != nil && (must || err.Error() != c.mu.failure) {
		c.mu.failure = err.Error()
		c.options.Logger.Error("the new certificates are invalid: the previous ones remain active", "error", err)
	}
}

// Wake makes Watch reload immediately. It does not wait for the reload, because the disk may hang.
func (c *Certs) Wake() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Watch reloads the files whenever one is replaced, until ctx is done.
func (c *Certs) Watch(ctx context.Context, every time.Duration) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			c.poll(false)
		case <-c.wake:
			c.poll(true)
		case <-ctx.Done():
			return
		}
	}
}

// A stamp identifies the versions of the three files. It includes each file's identity (inode), because a replacement
// may have the same size and, with a coarse clock, the same modification time.
type stamp [3]os.FileInfo

func stampOf(p Paths) (s stamp) {
	for i, path := range []string{p.CA, p.Cert, p.Key} {
		if fi, err := os.Stat(path); err == nil { // Load reports missing files
			s[i] = fi
		}
	}
	return s
}

func (s *stamp) same(t *stamp) bool {
	for i := range s {
		a, b := s[i], t[i]
		switch {
		case (a == nil) != (b == nil):
			return false
		case a != nil && (!os.SameFile(a, b) || !a.ModTime().Equal(b.ModTime()) || a.Size() != b.Size() || a.Mode() != b.Mode()):
			return false
		}
	}
	return true
}

// Expirations returns the expiry times of the certificates in use, keyed by "node" (or "client") and by "ca" for its
// issuer.
func (c *Certs) Expirations() map[string]time.Time {
	b := c.current.Load()
	return map[string]time.Time{"ca": b.signer.NotAfter, string(b.Self.Role): b.Leaf.NotAfter}
}

// InUse returns the certificates in use, with the same keys as Expirations.
func (c *Certs) InUse() map[string]*x509.Certificate {
	b := c.current.Load()
	return map[string]*x509.Certificate{"ca": b.signer, string(b.Self.Role): b.Leaf}
}

// rpcProtocol is the ALPN name of the protocol between servers.
const rpcProtocol = "holdfast-rpc"

// Server returns the configuration of a listener for other nodes of the cluster.
func (c *Certs) Server() *tls.Config {
	return c.follow(func(b *Bundle) *tls.Config {
		cfg := b.config(rpcProtocol)
		cfg.ClientAuth, cfg.ClientCAs = tls.RequireAndVerifyClientCert, c.callerCAs(b)
		if b.scope.Rules.Peers.Anonymous {
			cfg.ClientAuth, cfg.ClientCAs = tls.RequireAnyClientCert, nil // the chain is verified below
		}
		cfg.VerifyConnection = func(s tls.ConnectionState) error {
			if _, _, err := b.node(s); err != nil || len(s.VerifiedChains) > 0 {
				return err
			}
			return b.verifyPeer(s, b.scope.callerUsage(), &c.authorities)
		}
		return cfg
	})
}

// HTTPS returns the configuration of a listener for the nodes and clients of the cluster.
func (c *Certs) HTTPS() *tls.Config {
	return c.follow(func(b *Bundle) *tls.Config {
		cfg := b.config("http/1.1")
		if c.options.AllowTLS12 {
			cfg.MinVersion, cfg.CipherSuites = tls.VersionTLS12, c.options.CipherSuites
		}
		if !c.options.AnyClient {
			cfg.ClientAuth, cfg.ClientCAs = tls.RequireAndVerifyClientCert, c.httpsCallerCAs(b)
			cfg.VerifyConnection = func(s tls.ConnectionState) error { _, _, err := b.peer(s); return err }
		}
		return cfg
	})
}

// follow returns a listener configuration that is rebuilt from the current certificates for each handshake.
func (c *Certs) follow(of func(*Bundle) *tls.Config) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			return of(c.current.Load()), nil
		},
	}
}

// Dial returns the configuration for one connection. It accepts only the named node, or any node of the cluster if the
// name is empty.
func (c *Certs) Dial(node string) *tls.Config {
	b := c.current.Load()
	cfg := b.config(rpcProtocol)
	b.expect(cfg, node, &c.authorities)
	return cfg
}

// expect makes a client's configuration accept only the named node, or any node if the name is empty.
func (b *Bundle) expect(cfg *tls.Config, node string, authorities *authority.Trust) {
	cfg.RootCAs = b.pool
	if node == "" || slices.ContainsFunc(b.CAs, IsExternal) {
		cfg.InsecureSkipVerify = true // there is no single host name to check; the chain is verified below
	} else {
		cfg.ServerName = Identity{Cluster: b.Self.Cluster, Role: Node, Name: node}.DNSName()
	}
	cfg.VerifyConnection = func(s tls.ConnectionState) error {
		name, clientNode, err := b.node(s)
		switch {
		case err != nil:
			return err
		case node != "" && name != "" && name != node:
			return fmt.Errorf("it is node %q, but %q was expected", name, node)
		case len(s.VerifiedChains) > 0:
			return nil
		}
		return b.verifyPeer(s, b.scope.listenerUsage(clientNode), authorities)
	}
}

// Node returns the name of the node at the other end of a connection of Server or Dial. It is empty if a certificate of
// an external CA is valid for any node.
func (c *Certs) Node(s tls.ConnectionState) (string, error) {
	name, _, err := c.current.Load().node(s)
	return name, err
}

// MayServe reports whether the certificate at the other end of a connection of Server or Dial allows its node to be a
// server.
func (c *Certs) MayServe(s tls.ConnectionState) bool {
	_, clientNode, err := c.current.Load().node(s)
	return err == nil && !clientNode
}

func (b *Bundle) config(protocol string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{b.pair}, NextProtos: []string{protocol},
		SessionTicketsDisabled: true,
	}
}

// peer identifies the other end. It does not verify the chain.
func (b *Bundle) peer(s tls.ConnectionState) (id Identity, clientNode bool, err error) {
	if len(s.PeerCertificates) == 0 {
		return id, false, errors.New("the peer has no certificate")
	}
	id, clientNode, err = b.scope.Identify(s.PeerCertificates[0], b.CAs)
	if err == nil && id.Cluster != "" && id.Cluster != b.Self.Cluster {
		err = fmt.Errorf("the peer belongs to cluster %s, but this node belongs to %s", id.Cluster, b.Self.Cluster)
	}
	return id, clientNode, err
}

func (b *Bundle) node(s tls.ConnectionState) (name string, clientNode bool, err error) {
	id, clientNode, err := b.peer(s)
	if err == nil && id.Role != Node {
		err = fmt.Errorf("the peer is the %s %q, not a node", id.Role, id.Name)
	}
	return id.Name, clientNode, err
}

// InUse describes the certificates that a listener was using when it was probed.
type InUse struct {
	Leaf *x509.Certificate
	// names are the subjects of the CAs that the listener trusts.
	names [][]byte
}

// Probe finds out which certificates are in use by the listener of b's own node at address. It performs one handshake
// and sends no request.
func Probe(ctx context.Context, address string, b *Bundle) (InUse, error) {
	var u InUse
	asked := false
	cfg := b.config("http/1.1")
	cfg.NextProtos = append(cfg.NextProtos, rpcProtocol) // works with both the HTTPS and the RPC listener
	b.expect(cfg, b.Self.Name, &authority.Trust{})
	cfg.GetClientCertificate = func(r *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		asked, u.names = true, r.AcceptableCAs
		return &b.pair, nil
	}
	d := tls.Dialer{NetDialer: &net.Dialer{}, Config: cfg}
	conn, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return InUse{}, err
	}
	defer func() { _ = conn.Close() }() // no data was sent
	if !asked {
		return InUse{}, errors.New("it does not request a client certificate, so the CAs it trusts are unknown")
	}
	if c, ok := conn.(*tls.Conn); ok { // always true for tls.Dialer
		u.Leaf = c.ConnectionState().PeerCertificates[0]
	}
	return u, nil
}

// Trusts reports whether the listener trusts exactly these CAs.
func (u InUse) Trusts(cas []*x509.Certificate) bool {
	var want [][]byte
	for _, c := range cas {
		want = append(want, c.RawSubject)
	}
	have := slices.Clone(u.names)
	slices.SortFunc(have, bytes.Compare)
	slices.SortFunc(want, bytes.Compare)
	return slices.EqualFunc(have, want, bytes.Equal)
}
