// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// PKI serves the method of that name in agentapi.Backend. It probes the engine for the certificates in use.
func (m *Manager) PKI(ctx context.Context) (agentapi.PKI, error) {
	p, held, err := m.readPKI()
	if err != nil {
		return p, refusedPKI("the node's certificates cannot be read", err)
	}
	spec := m.host.Spec()
	p.Behind = m.behind(ctx, spec, held)
	return p, nil
}

// MakeCA serves the method of that name in agentapi.Backend.
func (m *Manager) MakeCA(ctx context.Context, ca agentapi.NewCA) (agentapi.PKI, error) {
	return m.changePKI(ctx, "no CA was created", func() error {
		o, err := m.owner(ca.Cluster, ca.Node)
		if err != nil {
			return err
		}
		return m.keyring.MakeCA(o, ca.Rotation, time.Now())
	})
}

// ExportPKIToServer serves the method of that name in agentapi.ServerExporter. server is empty if the request names none.
func (m *Manager) ExportPKIToServer(server string, to []string) (agentapi.PKIBundle, error) {
	const what = "the CA was not exported"
	if why, next := exportRefusal(m.host.Spec(), server, len(to)); why != "" {
		return agentapi.PKIBundle{}, &problem.Cause{What: what, Why: why, Next: next, Field: "server"}
	}
	if len(to) == 0 {
		return agentapi.PKIBundle{}, &problem.Cause{What: what, Why: "recipients: empty", Next: "Specify the public key of each recipient node, as shown by GET /v1/pki on that node.", Field: "recipients"}
	}
	o, x, err := m.keyring.Export(time.Now(), to...)
	if err != nil {
		return agentapi.PKIBundle{}, refusedPKI(what, err)
	}
	m.log.Info("exported the encrypted CA key", "server", server, "recipients", to)
	return agentapi.PKIBundle{
		Cluster: agentapi.Cluster{Name: o.ClusterName, ID: o.Cluster}, Rotation: x.Rotation,
		CAs: x.CAs, Sealed: map[string][]byte{agentapi.SealedCAKey: x.CAKey},
	}, nil
}

// ImportPKI serves the method of that name in agentapi.Backend.
func (m *Manager) ImportPKI(ctx context.Context, b agentapi.PKIBundle) (agentapi.PKI, error) {
	return m.changePKI(ctx, "the CA was not imported", func() error {
		if m.host.Spec().IsClient() {
			return &problem.Cause{What: "the CA was not imported", Why: "this node is a client node, and must not have the CA key", Next: "Use POST /v1/pki/trust for client nodes."}
		}
		o, err := m.owner(b.Cluster, b.Node)
		if err != nil {
			return err
		}
		return m.keyring.Import(o, pki.Exported{CAs: b.CAs, CAKey: b.Sealed[agentapi.SealedCAKey], Rotation: b.Rotation}, time.Now())
	})
}

// IssueCertificate serves the method of that name in agentapi.Backend.
func (m *Manager) IssueCertificate(ctx context.Context) (agentapi.PKI, error) {
	return m.changePKI(ctx, "no certificate was issued", func() error {
		spec := m.host.Spec()
		if spec == nil || spec.TLS == nil {
			return &problem.Cause{What: "no certificate was issued", Why: "the node has no spec with tls to specify the hosts", Next: "Send one with PUT /v1/spec, which issues the certificate."}
		}
		return m.keyring.Issue(certificateHosts(spec), spec.TLS.Rotation, time.Now())
	})
}

// ForgetCAs serves the method of that name in agentapi.Backend. It also refuses while the engine is not using the node's
// current certificate. Such an engine would not load a new ca.crt either, and would have neither file after a restart.
func (m *Manager) ForgetCAs(ctx context.Context) (agentapi.PKI, error) {
	return m.changePKI(ctx, "no CA was retired", func() error {
		var behind string
		for range 5 { // a probe of a busy engine may time out
			p, err := m.PKI(ctx)
			if err != nil {
				return err
			}
			if behind = p.Behind; behind == "" {
				return m.keyring.Forget(time.Now())
			}
		}
		return &problem.Cause{What: "no CA was retired", Why: behind, Next: "Wait until GET /v1/pki reports that the node is no longer behind."}
	})
}

// SignClientCertificate serves the method of that name in agentapi.ClientSigner.
func (m *Manager) SignClientCertificate(r agentapi.ClientCertificateRequest) (signed agentapi.ClientCertificate, err error) {
	const what = "the request was not signed"
	if m.isExternal(m.host.Spec()) {
		return signed, &problem.Cause{What: what, Why: "the cluster uses an external CA", Next: "Issue the certificate with that CA."}
	}
	ttl, err := time.ParseDuration(r.TTL)
	if err != nil {
		return signed, &problem.Cause{What: what, Why: fmt.Sprintf("ttl = %q: not a duration", r.TTL), Next: "Use a number and a unit, such as 24h.", Field: "ttl"}
	}
	cert, err := m.keyring.SignClient([]byte(r.Request), r.Name, time.Now(), ttl)
	if err != nil {
		return signed, refusedPKI(what, err)
	}
	m.log.Info("signed the certificate of an API client", "name", r.Name, "serial", cert.SerialNumber.Text(16), "expires", cert.NotAfter)
	return agentapi.ClientCertificate{Certificate: string(pki.EncodeCerts(cert))}, nil
}

// changePKI runs change while holding the agent's turn semaphore, and passes the resulting certificates to the engine.
func (m *Manager) changePKI(ctx context.Context, what string, change func() error) (agentapi.PKI, error) {
	give, err := m.host.TakeTurn(ctx)
	if err != nil {
		return agentapi.PKI{}, err
	}
	err = change()
	if err == nil {
		err = m.redeliverCertificates(ctx)
	}
	retry := err == nil && m.recopyCA()
	give()
	if err != nil {
		return agentapi.PKI{}, refusedPKI(what, err)
	}
	if retry || m.host.HasProblems() { // the node may be waiting for the CA
		m.host.Converge()
	}
	p, err := m.PKI(ctx)
	m.log.Info("certificates changed", "cas", fingerprints(p.CAs), "ca_key", p.CAKey, "certificate", fingerprintOf(p.Certificate))
	return p, err
}

// redeliverCertificates passes changed certificates to the engine, if the node already has a certificate.
func (m *Manager) redeliverCertificates(ctx context.Context) error {
	spec := m.host.Spec()
	held, err := m.held()
	if err != nil || spec == nil || spec.TLS == nil || held.Leaf == nil {
		return err
	}
	return m.deliverCertificates(ctx, spec)
}

// owner returns the keyring's owner. It fails if the cluster or node contradicts the current spec.
func (m *Manager) owner(c agentapi.Cluster, node string) (pki.Owner, error) {
	spec := m.host.Spec()
	if spec != nil {
		for _, f := range []struct{ field, is, got string }{
			{"cluster.id", spec.Cluster.ID, c.ID}, {"cluster.name", spec.Cluster.Name, c.Name}, {"node", spec.Node, node},
		} {
			if f.is != f.got {
				return pki.Owner{}, &problem.Cause{What: "the certificates are refused", Why: fmt.Sprintf("%s = %q: this node has %q", f.field, f.got, f.is),
					Next: "Send them to the node that they were issued for.", Field: f.field}
			}
		}
	}
	return pki.Owner{ClusterName: c.Name, Cluster: c.ID, Node: node}, nil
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

// refusedPKI converts a certificate error to an *problem.Cause.
func refusedPKI(what string, err error) error {
	if _, ok := errors.AsType[*problem.Cause](err); ok {
		return err
	}
	e := &problem.Cause{What: what, Why: err.Error(), Next: "See the error; it is safe to retry."}
	if r, ok := errors.AsType[*pki.Refusal](err); ok {
		e.Next, e.Field = r.Next, r.Field
	}
	if errors.Is(err, pki.ErrNoCA) {
		e.Next = noCANext
	}
	return e
}
