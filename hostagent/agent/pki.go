// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// PKI implements agentapi.Backend. It probes the engine for the certificates in use.
func (a *Agent) PKI(ctx context.Context) (agentapi.PKI, error) {
	p, held, err := a.readPKI()
	if err != nil {
		return p, refusedPKI("the node's certificates cannot be read", err)
	}
	a.mu.Lock()
	spec := a.mu.spec
	a.mu.Unlock()
	p.Behind = a.behind(ctx, spec, held)
	return p, nil
}

// MakeCA implements agentapi.Backend.
func (a *Agent) MakeCA(ctx context.Context, ca agentapi.NewCA) (agentapi.PKI, error) {
	return a.changePKI(ctx, "no CA was created", func() error {
		o, err := a.owner(ca.Cluster, ca.Node)
		if err != nil {
			return err
		}
		return a.keyring.MakeCA(o, ca.Rotation, time.Now())
	})
}

// ExportPKI implements agentapi.Backend.
func (a *Agent) ExportPKI(ctx context.Context, to []string) (agentapi.PKIBundle, error) {
	return a.ExportPKIToServer(ctx, "", to)
}

// ExportPKIToServer implements agentapi.ServerExporter. server is empty in the requests of earlier releases.
func (a *Agent) ExportPKIToServer(_ context.Context, server string, to []string) (agentapi.PKIBundle, error) {
	const what = "the CA was not exported"
	if why, next := exportRefusal(a.currentSpec(), server, len(to)); why != "" {
		return agentapi.PKIBundle{}, &agentapi.Error{What: what, Why: why, Next: next, Field: "server"}
	}
	if len(to) == 0 {
		return agentapi.PKIBundle{}, &agentapi.Error{What: what, Why: "recipients: empty", Next: "Specify the public key of each recipient node, as shown by GET /v1/pki on that node.", Field: "recipients"}
	}
	o, x, err := a.keyring.Export(time.Now(), to...)
	if err != nil {
		return agentapi.PKIBundle{}, refusedPKI(what, err)
	}
	a.log.Info("exported the encrypted CA key", "server", server, "recipients", to)
	return agentapi.PKIBundle{
		Cluster: agentapi.Cluster{Name: o.ClusterName, ID: o.Cluster}, Rotation: x.Rotation,
		CAs: x.CAs, Sealed: map[string][]byte{agentapi.SealedCAKey: x.CAKey},
	}, nil
}

// ImportPKI implements agentapi.Backend.
func (a *Agent) ImportPKI(ctx context.Context, b agentapi.PKIBundle) (agentapi.PKI, error) {
	return a.changePKI(ctx, "the CA was not imported", func() error {
		if a.currentSpec().IsClient() {
			return &agentapi.Error{What: "the CA was not imported", Why: "this node is a client node, and must not have the CA key", Next: "Use POST /v1/pki/trust for client nodes."}
		}
		o, err := a.owner(b.Cluster, b.Node)
		if err != nil {
			return err
		}
		return a.keyring.Import(o, pki.Exported{CAs: b.CAs, CAKey: b.Sealed[agentapi.SealedCAKey], Rotation: b.Rotation}, time.Now())
	})
}

// IssueCertificate implements agentapi.Backend.
func (a *Agent) IssueCertificate(ctx context.Context) (agentapi.PKI, error) {
	return a.changePKI(ctx, "no certificate was issued", func() error {
		a.mu.Lock()
		spec := a.mu.spec
		a.mu.Unlock()
		if spec == nil || spec.TLS == nil {
			return &agentapi.Error{What: "no certificate was issued", Why: "the node has no spec with tls to specify the hosts", Next: "Send one with PUT /v1/spec, which issues the certificate."}
		}
		return a.keyring.Issue(certificateHosts(spec), spec.TLS.Rotation, time.Now())
	})
}

// ForgetCAs implements agentapi.Backend. It also refuses while the engine does not use the node's current certificate:
// such an engine would not load a new ca.crt either, and would have neither after a restart.
func (a *Agent) ForgetCAs(ctx context.Context) (agentapi.PKI, error) {
	return a.changePKI(ctx, "no CA was retired", func() error {
		var behind string
		for range 5 { // a probe of a busy engine may time out
			p, err := a.PKI(ctx)
			if err != nil {
				return err
			}
			if behind = p.Behind; behind == "" {
				return a.keyring.Forget(time.Now())
			}
		}
		return &agentapi.Error{What: "no CA was retired", Why: behind, Next: "Wait until GET /v1/pki reports that the node is no longer behind."}
	})
}

// changePKI runs change while holding the turn, and passes the resulting certificates to the engine.
func (a *Agent) changePKI(ctx context.Context, what string, change func() error) (agentapi.PKI, error) {
	give, err := a.takeTurn(ctx)
	if err != nil {
		return agentapi.PKI{}, err
	}
	err = change()
	if err == nil {
		err = a.redeliverCertificates(ctx)
	}
	retry := err == nil && a.recopyCALocked()
	give()
	if err != nil {
		return agentapi.PKI{}, refusedPKI(what, err)
	}
	if retry || len(a.problemsNow()) > 0 { // the node may be waiting for the CA
		a.converge(false)
	}
	p, err := a.PKI(ctx)
	a.log.Info("certificates changed", "cas", fingerprints(p.CAs), "ca_key", p.CAKey, "certificate", fingerprintOf(p.Certificate))
	return p, err
}

// redeliverCertificates passes changed certificates to the engine, if the node already has a certificate.
func (a *Agent) redeliverCertificates(ctx context.Context) error {
	a.mu.Lock()
	spec := a.mu.spec
	a.mu.Unlock()
	held, err := a.held()
	if err != nil || spec == nil || spec.TLS == nil || held.Leaf == nil {
		return err
	}
	return a.deliverCertificates(ctx, spec)
}

// owner returns the keyring's owner. It fails if the cluster or node contradicts the current spec.
func (a *Agent) owner(c agentapi.Cluster, node string) (pki.Owner, error) {
	a.mu.Lock()
	spec := a.mu.spec
	a.mu.Unlock()
	if spec != nil {
		for _, f := range []struct{ field, is, got string }{
			{"cluster.id", spec.Cluster.ID, c.ID}, {"cluster.name", spec.Cluster.Name, c.Name}, {"node", spec.Node, node},
		} {
			if f.is != f.got {
				return pki.Owner{}, &agentapi.Error{What: "the certificates are refused", Why: fmt.Sprintf("%s = %q: this node has %q", f.field, f.got, f.is),
					Next: "Send them to the node that they were issued for.", Field: f.field}
			}
		}
	}
	return pki.Owner{ClusterName: c.Name, Cluster: c.ID, Node: node}, nil
}

// readPKI reads the node's certificates and caches them for the status.
func (a *Agent) readPKI() (agentapi.PKI, pki.Held, error) {
	recipient, err := a.keyring.Recipient()
	if err != nil {
		return agentapi.PKI{}, pki.Held{}, err
	}
	held, err := a.held()
	if err != nil {
		return agentapi.PKI{}, held, err
	}
	p := agentapi.PKI{
		Cluster: agentapi.Cluster{Name: held.ClusterName, ID: held.Cluster}, Node: held.Node, Recipient: recipient,
		CAs: []agentapi.Certificate{}, CAKey: held.CAKey, CARotation: held.CARotation, Rotation: held.Rotation,
		Exposed: held.Exposed, External: a.keyring.IsExternal(), SupportsRoles: true,
	}
	for _, c := range held.CAs {
		p.CAs = append(p.CAs, describe(c, held.CAs))
	}
	if held.Leaf != nil {
		p.Certificate = new(describe(held.Leaf, held.CAs))
	}
	a.mu.Lock()
	a.mu.pki, p.CACopy = nil, a.caCopyLocked()
	if len(p.CAs) > 0 {
		seen := p
		a.mu.pki = &seen
	}
	a.mu.Unlock()
	return p, held, nil
}

// knownPKI returns the certificates that readPKI last cached.
func (a *Agent) knownPKI() *agentapi.PKI {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.pki
}

// caWarning is how long before a CA expires the status starts to warn. Operators need time to schedule a rotation, and
// node certificates expire with their CA.
const caWarning = 90 * 24 * time.Hour

// expiringCA reports the approaching expiry of a CA that the node depends on: the newest CA or, during a rotation, the
// issuer of the node's certificate.
func expiringCA(p *agentapi.PKI, now time.Time) []agentapi.Problem {
	if p == nil || len(p.CAs) == 0 || p.External { // the engine reports the expiry of external CAs
		return nil
	}
	end, next := p.CAs[0].NotAfter, "Change the value of tls.ca_rotation, or run `holdfast tls rotate -ca`; the cluster stays available during the rotation."
	for _, ca := range p.CAs {
		if p.Certificate != nil && p.Certificate.Issuer == ca.Fingerprint && ca.NotAfter.Before(end) {
			end, next = ca.NotAfter, "A CA rotation is incomplete: apply again, or run `holdfast tls rotate -ca`, to resume it; the cluster stays available during the rotation."
		}
	}
	left := end.Sub(now)
	if left >= caWarning {
		return nil
	}
	why := fmt.Sprintf("it expires at %s, in %d days, after which the servers cannot connect to each other", end.UTC().Format(time.RFC3339), int(left/(24*time.Hour)))
	if left < 0 {
		why = fmt.Sprintf("it expired at %s: the servers cannot connect to each other", end.UTC().Format(time.RFC3339))
	}
	return []agentapi.Problem{{What: "the cluster's CA needs rotation", Why: why, Next: next,
		At: end.Add(-caWarning), Beside: true, Kind: string(health.Certificate)}}
}

func describe(c *x509.Certificate, cas []*x509.Certificate) agentapi.Certificate {
	d := agentapi.Certificate{Fingerprint: pki.Fingerprint(c), NotBefore: c.NotBefore, NotAfter: c.NotAfter}
	if issuer := pki.Issuer(c, cas); issuer != nil {
		d.Issuer = pki.Fingerprint(issuer)
	}
	if !c.IsCA {
		d.Hosts, d.ClientNode = hostsOf(c), pki.IsClientNode(c)
	}
	return d
}

// hostsOf returns a certificate's DNS names and IP addresses, sorted.
func hostsOf(c *x509.Certificate) []string {
	hosts := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

func fingerprints(cs []agentapi.Certificate) []string {
	var all []string
	for _, c := range cs {
		all = append(all, c.Fingerprint)
	}
	return all
}

func fingerprintOf(c *agentapi.Certificate) string {
	if c == nil {
		return ""
	}
	return c.Fingerprint
}

// refusedPKI converts a certificate error to an *agentapi.Error.
func refusedPKI(what string, err error) error {
	if _, ok := errors.AsType[*agentapi.Error](err); ok {
		return err
	}
	e := &agentapi.Error{What: what, Why: err.Error(), Next: "See the error; it is safe to retry."}
	if r, ok := errors.AsType[*pki.Refusal](err); ok {
		e.Next, e.Field = r.Next, r.Field
	}
	if errors.Is(err, pki.ErrNoCA) {
		e.Next = noCANext
	}
	return e
}
