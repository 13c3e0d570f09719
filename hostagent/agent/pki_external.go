// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
)

// SetExternalCertificates implements agentapi.ExternalCA.
func (a *Agent) SetExternalCertificates(ctx context.Context, e agentapi.ExternalCertificates) (agentapi.ExternalResult, error) {
	const what = "the certificates are refused"
	files := pki.Files{CA: []byte(e.CAs), Cert: []byte(e.KeyPair.Certificate), Key: []byte(e.KeyPair.PrivateKey)}
	err := a.checkExternal(e, files)
	switch {
	case err != nil:
		err = refusedPKI(what, err)
	case e.Stage == agentapi.ExternalTrust:
		files.Cert, files.Key = nil, nil
		fallthrough
	case e.Stage == agentapi.ExternalUse, e.Stage == agentapi.ExternalComplete:
		_, err = a.changePKI(ctx, what, func() error { return a.keyring.SetExternal(files, e.Stage != agentapi.ExternalComplete) })
	case e.Stage != agentapi.ExternalCheck:
		err = &agentapi.Error{What: what, Why: fmt.Sprintf("stage = %q: unknown", e.Stage), Next: "Use check, trust, use or complete.", Field: "stage"}
	}
	return agentapi.ExternalResult{OtherCAs: a.keyring.TrustsOthers(files.CA)}, err
}

// checkExternal checks that the engine can use the files, both with its current spec and with the next one.
func (a *Agent) checkExternal(e agentapi.ExternalCertificates, files pki.Files) error {
	if _, err := a.owner(e.Cluster, e.Node); err != nil {
		return err
	}
	id := pki.Identity{Cluster: e.Cluster.ID, Role: pki.Node, Name: e.Node}
	if spec := a.currentSpec(); spec != nil {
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
func (a *Agent) isExternal(spec *agentapi.Spec) bool {
	return a.keyring.IsExternal() || spec != nil && spec.TLS != nil && spec.TLS.ExternalCA != ""
}

// heldExternal describes the external certificates. Like Keyring.Held, it omits expired ones, so that callers do not
// wait for the engine to use them.
func (a *Agent) heldExternal(now time.Time) (held pki.Held, err error) {
	files, err := a.keyring.Files()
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
func (a *Agent) held() (pki.Held, error) {
	if a.keyring.IsExternal() {
		return a.heldExternal(time.Now())
	}
	return a.keyring.Held(time.Now())
}

// certifyExternalLocked gives the engine the external certificates. The caller holds the turn.
func (a *Agent) certifyExternalLocked(ctx context.Context, spec *agentapi.Spec) error {
	if !a.keyring.IsExternal() {
		return &agentapi.Error{What: "the node has no certificate", Why: "its spec names an external CA, and it has received no certificate of that CA",
			Next: "Apply the cluster with tls_certificates, or use POST /v1/pki/external.", Field: "tls.external_ca"}
	}
	return a.deliverCertificates(ctx, spec)
}
