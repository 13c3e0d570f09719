// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// SetExternalCertificates serves the method of that name in agentapi.ExternalCA.
func (m *Manager) SetExternalCertificates(ctx context.Context, e agentapi.ExternalCertificates) (agentapi.ExternalResult, error) {
	const what = "the certificates are refused"
	files := pki.Files{CA: []byte(e.CAs), Cert: []byte(e.KeyPair.Certificate), Key: []byte(e.KeyPair.PrivateKey)}
	err := m.checkExternal(e, files)
	switch {
	case err != nil:
		err = refusedPKI(what, err)
	case e.Stage == agentapi.ExternalTrust:
		files.Cert, files.Key = nil, nil
		fallthrough
	case e.Stage == agentapi.ExternalUse, e.Stage == agentapi.ExternalComplete:
		_, err = m.changePKI(ctx, what, func() error { return m.keyring.SetExternal(files, e.Stage != agentapi.ExternalComplete) })
	case e.Stage != agentapi.ExternalCheck:
		err = &problem.Cause{What: what, Why: fmt.Sprintf("stage = %q: unknown", e.Stage), Next: "Use check, trust, use or complete.", Field: "stage"}
	}
	return agentapi.ExternalResult{OtherCAs: m.keyring.TrustsOthers(files.CA)}, err
}

// checkExternal checks that the engine can use the files, both with its current spec and with the next one.
func (m *Manager) checkExternal(e agentapi.ExternalCertificates, files pki.Files) error {
	if _, err := m.owner(e.Cluster, e.Node); err != nil {
		return err
	}
	id := pki.Identity{Cluster: e.Cluster.ID, Role: pki.Node, Name: e.Node}
	if spec := m.host.Spec(); spec != nil {
		if err := scopeOf(spec).Check(files, id, spec.IsClient(), time.Now()); err != nil {
			return err
		}
	}
	return pki.Scope{Datacenter: e.Datacenter, Domain: e.Domain}.Check(files, id, e.ClientNode, time.Now())
}

func scopeOf(spec *agentapi.Spec) pki.Scope {
	return pki.Scope{Datacenter: spec.Datacenter, Domain: spec.Domain}
}

// isExternal reports whether the node's certificates come from an external CA. The certificates arrive before the spec
// that names the CA.
func (m *Manager) isExternal(spec *agentapi.Spec) bool {
	return m.keyring.IsExternal() || spec != nil && spec.TLS != nil && spec.TLS.ExternalCA != ""
}

// heldExternal describes the external certificates. Like Keyring.Held, it omits expired ones, so that callers do not
// wait for the engine to use them.
func (m *Manager) heldExternal(now time.Time) (held pki.Held, err error) {
	files, err := m.keyring.Files()
	if err != nil {
		return held, err
	}
	cas, leaf, err := files.Certificates()
	for _, ca := range cas {
		if !now.After(ca.NotAfter) && !now.Before(ca.NotBefore) {
			held.CAs = append(held.CAs, ca)
		}
	}
	if err == nil && !now.After(leaf.NotAfter) {
		held.Leaf = leaf
	}
	return held, err
}

// held returns the certificates that the engine is to use.
func (m *Manager) held() (pki.Held, error) {
	if m.keyring.IsExternal() {
		return m.heldExternal(time.Now())
	}
	return m.keyring.Held(time.Now())
}

// certifyExternal gives the engine the external certificates. The caller holds the agent's turn semaphore.
func (m *Manager) certifyExternal(ctx context.Context, spec *agentapi.Spec) error {
	if !m.keyring.IsExternal() {
		return &problem.Cause{What: "the node has no certificate", Why: "its spec names an external CA, and it has received no certificate of that CA",
			Next: "Apply the cluster with tls_certificates, or use POST /v1/pki/external.", Field: "tls.external_ca"}
	}
	return m.deliverCertificates(ctx, spec)
}
