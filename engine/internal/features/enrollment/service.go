// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package enrollment decides which client nodes receive a certificate.
//
// Every request, including a renewal, needs a token with the enroll permission for the node's name, so deleting the token
// stops renewals. An external CA also accepts the credentials that Consul's clients have (external.go).
//
// An Issuer signs, or else the server's own Authority, whose KeyFile is all that the package stores.
package enrollment

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/catalog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/authority"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nodename"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// An Issuer signs the certificates of client nodes. It is safe for concurrent use.
type Issuer interface {
	// TLS configures one handshake of the enrollment protocol. It does not wait for a disk.
	TLS() *tls.Config
	// Sign returns a certificate, in DER, that does not allow the node to be a server. Its error may be a *enrollproto.Refusal.
	Sign(csr []byte, node string, hosts []string) ([]byte, error)
}

// Options configure a Service.
type Options struct {
	Issuer Issuer
	// Authority signs if the Issuer is a Delegator that lacks its key. It may be nil.
	Authority *Authority
	// Offer returns the authorities of the cluster. It does not block.
	Offer func() enrollproto.Offer
	// Cluster returns the nodes of the cluster, from a state as recent as the leader's.
	Cluster func(context.Context) (Cluster, error)
	// ResolveToken resolves a token. The identity is nil while ACLs are disabled.
	ResolveToken func(ctx context.Context, secret string) (*acl.Identity, error)
	// Audit receives the issued and the refused certificates.
	Audit hclog.Logger
}

const (
	// maxInFlight limits concurrent requests, so that a missing leader or a hung disk cannot use up the server port's handshakes.
	maxInFlight = 16
	// refusalsPerSecond limits the audit lines that callers without a token can cause.
	refusalsPerSecond = 50
	// timeout limits the handling of one request.
	timeout = 3 * time.Second
)

// A Service implements peernet.Enrollment.
type Service struct {
	opts  Options
	slots chan struct{} // one per request in flight; never closed

	refusals struct {
		sync.Mutex
		second  int64 // in which count is counted
		count   int
		dropped int // since the last audited one
	}
}

// New returns a service.
func New(o Options) *Service {
	return &Service{opts: o, slots: make(chan struct{}, maxInFlight)}
}

// WithoutCluster returns the service of a server that is still looking for its cluster. It tells client nodes to retry.
func WithoutCluster(issuer Issuer) *Service {
	err := errors.New("it has not joined a cluster yet")
	return New(Options{
		Issuer: issuer, Audit: hclog.NewNullLogger(),
		Offer:        func() enrollproto.Offer { return enrollproto.Offer{} },
		Cluster:      func(context.Context) (Cluster, error) { return Cluster{}, err },
		ResolveToken: func(context.Context, string) (*acl.Identity, error) { return nil, err },
	})
}

// TLS implements peernet.Enrollment.
func (s *Service) TLS() *tls.Config {
	cfg := s.opts.Issuer.TLS().Clone()
	cfg.NextProtos = append([]string{enrollproto.ALPNWithOffer}, cfg.NextProtos...)
	return cfg
}

// A call is a request with what the connection shows about its sender.
type call struct {
	enrollproto.Request
	from string // host:port
	// offered means that the sender has received an offer, and so can use the certificate of an authority.
	offered bool
}

// Serve implements peernet.Enrollment.
func (s *Service) Serve(ctx context.Context, conn net.Conn) {
	secured, ok := conn.(interface{ ConnectionState() tls.ConnectionState })
	offered := ok && secured.ConnectionState().NegotiatedProtocol == enrollproto.ALPNWithOffer
	if offered && enrollproto.Write(conn, s.opts.Offer()) != nil {
		return // the node retries
	}
	req, err := enrollproto.Read[enrollproto.Request](conn)
	if err != nil {
		return // usually a node that only checks the CAs
	}
	response := s.respond(ctx, call{Request: req, from: conn.RemoteAddr().String(), offered: offered})
	if err := conn.SetWriteDeadline(time.Now().Add(timeout)); err == nil {
		_ = enrollproto.Write(conn, response) // the node retries
	}
}

func (s *Service) respond(ctx context.Context, req call) enrollproto.Response {
	select {
	case s.slots <- struct{}{}:
	default:
		return unavailable(errors.New("too many requests are in flight"))
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	done := make(chan enrollproto.Response, 1) // one value; never closed
	go func() {                                // not waited for: the disk with the key may hang
		defer func() { <-s.slots }()
		cert, err := s.issue(ctx, req)
		switch refusal, refused := errors.AsType[*enrollproto.Refusal](err); {
		case refused:
			s.auditRefusal(req.Node, req.from, refusal)
			done <- enrollproto.Response{Refusal: refusal}
		case err != nil:
			done <- unavailable(err)
		default:
			done <- enrollproto.Response{Certificate: cert}
		}
	}()
	select {
	case response := <-done:
		return response
	case <-ctx.Done():
		return unavailable(errors.New("it has no leader, or its disk does not respond"))
	}
}

func (s *Service) auditRefusal(node, from string, refusal *enrollproto.Refusal) {
	s.refusals.Lock()
	defer s.refusals.Unlock()
	if now := time.Now().Unix(); now != s.refusals.second {
		s.refusals.second, s.refusals.count = now, 0
	}
	if s.refusals.count++; s.refusals.count > refusalsPerSecond {
		s.refusals.dropped++
		return
	}
	fields := []any{"node", fmt.Sprintf("%.64s", node), "from", from, "why", refusal.Why}
	if s.refusals.dropped > 0 {
		fields, s.refusals.dropped = append(fields, "more_before", s.refusals.dropped), 0
	}
	s.opts.Audit.Warn("refused a certificate request", fields...)
}

func unavailable(err error) enrollproto.Response {
	return enrollproto.Response{Refusal: &enrollproto.Refusal{
		Why: "the server cannot issue certificates now: " + err.Error(), Next: "If this persists, run holdfast status on a server.", Temporary: true,
	}}
}

func (s *Service) issue(ctx context.Context, req call) ([]byte, error) {
	if nodename.Check(req.Node) != nil {
		return nil, &enrollproto.Refusal{Why: "the node name is invalid", Next: nodename.Rule}
	}
	cluster, err := s.opts.Cluster(ctx) // first, so that a deleted token is gone from the local state
	if err != nil {
		return nil, err
	}
	terms, delegated := s.delegation()
	cluster.open = delegated && terms.Open
	accessor, err := s.authorize(ctx, req.Request, cluster)
	if err != nil {
		return nil, err
	}
	csr, err := x509.ParseCertificateRequest(req.CSR)
	if err == nil {
		err = csr.CheckSignature()
	}
	if err != nil {
		return nil, &enrollproto.Refusal{Why: "the certificate request is invalid: " + err.Error(), Next: "Send a signed PKCS #10 request."}
	}
	source, _, _ := net.SplitHostPort(req.from) // a connection's address is always valid
	keyID := enrollproto.KeyID(csr.RawSubjectPublicKeyInfo)
	if setting := settings.RevocationsIn(cluster.Catalog.Settings().Set).Match(req.Node, keyID); setting != "" {
		return nil, &enrollproto.Refusal{
			Why:  "the node's certificates are revoked by the setting " + setting,
			Next: "Enroll with another name and a new key, or withdraw the revocation with holdfast tls revoke -undo.",
		}
	}
	if refusal := cluster.checkName(req.Node, keyID, source); refusal != nil {
		return nil, refusal
	}
	var cert []byte
	if delegated {
		cert, err = s.signWithAuthority(req, csr, terms)
	} else {
		cert, err = s.opts.Issuer.Sign(req.CSR, req.Node, hosts(req.Address, req.from))
	}
	if err == nil {
		s.opts.Audit.Info("issued a client node certificate", "node", req.Node, "key", keyID, "from", req.from, "accessor", accessor)
	}
	return cert, err
}

func (s *Service) delegation() (_ authority.Terms, delegated bool) {
	if d, ok := s.opts.Issuer.(Delegator); ok {
		return d.Delegation()
	}
	return authority.Terms{}, false
}

// signWithAuthority also signs the names that the node has chosen, because clients that verify servers do not trust an authority.
func (s *Service) signWithAuthority(req call, csr *x509.CertificateRequest, terms authority.Terms) ([]byte, error) {
	if !req.offered {
		return nil, &enrollproto.Refusal{Why: "the server does not have the key of its CA, which nodes of this release need", Next: "Upgrade this node."}
	}
	if key, ok := csr.PublicKey.(*ecdsa.PublicKey); !ok || key.Curve != elliptic.P256() {
		return nil, &enrollproto.Refusal{Why: "the certificate request has another type of key", Next: "Use an ECDSA key on P-256."}
	}
	signer, err := s.opts.Authority.current()
	if err != nil {
		return nil, err
	}
	return signer.Sign(csr.PublicKey, req.Node, append(hosts(req.Address, req.from), req.Hosts...), time.Now(), terms.TTL)
}

// authorize returns the accessor of the token that permits a request. It is empty if ACLs are disabled.
func (s *Service) authorize(ctx context.Context, req enrollproto.Request, cluster Cluster) (accessor string, _ error) {
	const newToken = "Create a token with an enroll_prefix rule, and write its secret to auto_encrypt.token_file."
	id, err := s.opts.ResolveToken(ctx, req.Token)
	external, _ := s.opts.Issuer.(externalIssuer)
	switch {
	case errors.Is(err, acl.ErrUnknown) && cluster.Migrating:
		return "", &enrollproto.Refusal{
			Why: "the token does not exist, or the migration has not copied it yet", Next: "Run holdfast migrate -prepare again, which copies new tokens.", Temporary: true,
		}
	case errors.Is(err, acl.ErrUnknown):
		return "", &enrollproto.Refusal{Why: "the token does not exist or has expired", Next: newToken}
	case err != nil:
		return "", err
	case external != nil && external.External():
		return cluster.authorizeLikeConsul(id, req)
	case id == nil:
		return "", &enrollproto.Refusal{Why: "ACLs are disabled, so no token can authorize the request", Next: "Enable ACLs on the cluster."}
	case id.Accessor == acl.AnonymousID:
		return "", &enrollproto.Refusal{Why: "the anonymous token cannot enroll nodes", Next: newToken}
	}
	if err := id.Check(aclrules.Enroll, req.Node, aclrules.Write); err != nil {
		return "", &enrollproto.Refusal{Why: err.Error(), Next: `Add enroll_prefix "PREFIX" { policy = "write" } to a policy of the token, with a prefix of the node's name.`}
	}
	return id.Accessor, nil
}

// hosts returns the names for a certificate. A node cannot choose them, or it could pose as a server to HTTPS clients.
func hosts(claimed, from string) []string {
	all := []string{"localhost", "127.0.0.1", "::1"}
	address, err := netip.ParseAddr(claimed)
	if source, serr := netip.ParseAddrPort(from); err == nil && serr == nil && source.Addr().Unmap() == address && address.Zone() == "" {
		all = append(all, address.String())
	}
	return all
}

// Cluster is what a server knows about the nodes of its cluster.
type Cluster struct {
	Servers []contract.Server
	Members []gossip.Member
	Catalog kv.Catalog
	// GossipKeys are the keys that this server accepts in gossip.
	GossipKeys [][]byte
	// EncryptsGossip is true if this server is configured with a gossip key. GossipKeys is empty until gossip has started.
	EncryptsGossip bool
	// Migrating means that a migration has closed the cluster, so it may lack the newest tokens.
	Migrating bool

	open bool // see authority.Terms.Open
}

// checkName returns why the holder of a key, at an IP address, cannot have a name, or nil.
//
// A live node renews by using the key that it gossips. If all servers have restarted and the node cannot rejoin without a new
// certificate, gossip does not know that key, and the node is recognized by its address in the catalog.
func (c Cluster) checkName(name, keyID, source string) *enrollproto.Refusal {
	same := func(other string) bool { return strings.EqualFold(other, name) }
	if slices.ContainsFunc(c.Servers, func(s contract.Server) bool { return same(s.Name) }) ||
		slices.ContainsFunc(c.Members, func(m gossip.Member) bool { return same(m.Name) && !m.Unconfirmed && m.Tags["role"] == "consul" }) ||
		slices.ContainsFunc(c.Catalog.Service(contract.ServersName), func(e api.ServiceEntry) bool { return same(e.Node.Node) }) {
		return &enrollproto.Refusal{Why: fmt.Sprintf("%q is the name of a server", name), Next: "Set another node_name."}
	}
	gossiped, renews, taken := false, false, false
	for _, m := range c.Members {
		holds := m.Name == name && m.Tags[gossip.KeyTag] == keyID
		if holds && m.Unconfirmed { // another node may have supplied the key, so the member can only keep a name taken
			continue
		}
		gossiped = gossiped || same(m.Name)
		if holds {
			renews = true
		} else if same(m.Name) && (m.Status == gossip.Alive || m.Status == gossip.Leaving) {
			taken = true
		}
	}
	// This server's gossip may be incomplete, and external nodes are only in the catalog.
	if node, registered := c.Catalog.Node(name); registered && !renews {
		check, member := catalog.SerfHealth(c.Catalog.ChecksOf(node.Node))
		rejoins := member && !gossiped && node.Node == name && node.Address == source
		taken = taken || check.Status != api.HealthCritical && !rejoins
	}
	if taken {
		return &enrollproto.Refusal{Why: fmt.Sprintf("another node named %q is alive", name), Next: "Set another node_name, or wait until that node has left or failed.", Temporary: true}
	}
	return nil
}
