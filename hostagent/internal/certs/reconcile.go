// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const noCANext = "Import the CA from another server, or create it: terraform apply and holdfast tls rotate do either as needed."

// Reconcile ensures that the node has a certificate that matches its spec, and that the engine has a copy. The caller
// holds the agent's turn semaphore. Any error is an *problem.Cause.
func (m *Manager) Reconcile(ctx context.Context, spec *agentapi.Spec) error {
	if spec.TLS == nil {
		return nil
	}
	_, held, err := m.readPKI()
	if err == nil {
		err = m.certify(ctx, spec, held)
	}
	if err != nil {
		return refusedPKI("the node's certificates are not installed", err)
	}
	return nil
}

func (m *Manager) certify(ctx context.Context, spec *agentapi.Spec, held pki.Held) error {
	const what = "the node has no certificate"
	switch {
	case m.isExternal(spec):
		return m.certifyExternal(ctx, spec)
	case len(held.CAs) == 0:
		return &problem.Cause{What: what, Why: "the cluster's CA is not on this node", Next: noCANext}
	case held.Cluster != spec.Cluster.ID:
		return &problem.Cause{What: what, Why: fmt.Sprintf("its CA belongs to cluster %s, but the spec is for %s", held.Cluster, spec.Cluster.ID),
			Next: "Move " + string(m.keyring.Dir()) + " elsewhere, and import the CA from the cluster's servers.", Field: "cluster.id"}
	case held.Node != spec.Node:
		return &problem.Cause{What: what, Why: fmt.Sprintf("its CA was installed for node %q, but the spec is for %q", held.Node, spec.Node),
			Next: "Move " + string(m.keyring.Dir()) + " elsewhere, and import the CA from the cluster's servers.", Field: "node"}
	case needsSigner(spec, held) && held.Leaf == nil:
		return &problem.Cause{What: what, Why: "a server must sign the certificate of a client node: " + due(spec, held, time.Now()), Next: "Apply the cluster, or run holdfast tls rotate."}
	case !spec.IsClient() && !held.CAKey && held.Leaf != nil && pki.IsClientNode(held.Leaf):
		return &problem.Cause{What: what, Why: "the spec is for a server, but the node has a client node certificate and no CA key", Next: noCANext}
	}
	now := time.Now()
	if why := due(spec, held, now); why != "" && !needsSigner(spec, held) {
		m.log.Info("regenerating the key and certificate", "why", why)
		if err := m.keyring.Issue(certificateHosts(spec), spec.TLS.Rotation, now); err != nil {
			return err
		}
	}
	err := m.deliverCertificates(ctx, spec)
	if _, _, lerr := m.readPKI(); lerr != nil {
		return errors.Join(err, lerr)
	}
	return err
}

// certificateHosts returns the names and addresses for the node's certificate, other than the name that peers use to
// verify the node.
func certificateHosts(spec *agentapi.Spec) []string {
	tls := *spec.TLS
	if !spec.IsClient() { // a client node must not be able to pose as the load balancer
		tls.Hosts = slices.Concat(tls.Hosts, spec.LoadBalancer.Hosts())
	}
	return tls.CertificateHosts(spec.Node, spec.BindAddress)
}

// due returns the reason to reissue the node's certificate, or "" if it is up to date.
//
// Invariant: a working certificate is replaced only by one from the same CA. Switching to another CA is left to the
// rotation, which knows when all nodes trust that CA. Until then, reissues for changed hosts, a changed rotation value
// or age are deferred.
func due(spec *agentapi.Spec, held pki.Held, now time.Time) string {
	leaf := held.Leaf
	switch {
	case held.Unfit != nil:
		return held.Unfit.Error()
	case leaf == nil:
		return "no certificate found"
	case pki.IsClientNode(leaf) && !spec.IsClient():
		return "it is a client node certificate"
	case leaf.CheckSignatureFrom(held.CAs[0]) != nil:
		return ""
	}
	want := []string{pki.Identity{Cluster: held.Cluster, Role: pki.Node, Name: held.Node}.DNSName()}
	want = append(want, certificateHosts(spec)...)
	slices.Sort(want)
	if have := hostsOf(leaf); !slices.Equal(have, slices.Compact(want)) {
		return fmt.Sprintf("it is for %s, but should be for %s", strings.Join(have, ", "), strings.Join(want, ", "))
	}
	if held.Rotation != spec.TLS.Rotation {
		return "rotation has changed"
	}
	if life := leaf.NotAfter.Sub(leaf.NotBefore); now.After(leaf.NotAfter.Add(-life/3)) && !pki.IsClientNode(leaf) { // a client node's certificate expires with its CA
		return fmt.Sprintf("it expires at %s and is in the last third of its lifetime", leaf.NotAfter.UTC().Format(time.RFC3339))
	}
	return ""
}

// Renew reissues the certificate if it is due, without a full convergence. On failure it requests a
// convergence, which reports the problem and retries.
func (m *Manager) Renew(ctx context.Context) {
	spec := m.host.Spec()
	if spec == nil || len(m.Pending(spec)) == 0 {
		return
	}
	give, err := m.host.TakeTurn(ctx)
	if err != nil {
		return // the convergence in progress renews it
	}
	err = m.Reconcile(ctx, spec)
	give()
	if err != nil {
		m.host.Converge()
	}
}

// Pending returns the operations that Reconcile would perform.
func (m *Manager) Pending(spec *agentapi.Spec) []agentapi.Operation {
	if spec.TLS == nil {
		return nil
	}
	held, err := m.held()
	if err != nil || len(held.CAs) == 0 {
		return nil // Reconcile reports the problem
	}
	if why := due(spec, held, time.Now()); why != "" && !needsSigner(spec, held) && !m.isExternal(spec) {
		return []agentapi.Operation{{Part: agentapi.PartCertificates, Field: "tls", Text: "regenerate the node's key and certificate: " + why}}
	}
	at, err := m.host.EngineFiles()
	if err != nil {
		return nil
	}
	differ, err := m.copiesDiffer(at)
	if err != nil || len(differ) == 0 {
		return nil
	}
	return []agentapi.Operation{{Part: agentapi.PartCertificates, Field: "tls", Text: "copy " + strings.Join(differ, ", ") + " to " + at.Certs()}}
}
