// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/atomicfile"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
)

const noCANext = "Import the CA from another server, or create it: terraform apply and holdfast tls rotate do either as needed."

// certificatesLocked ensures that the node has a certificate that matches its spec, and that the engine has a copy. The
// caller holds the turn.
func (a *Agent) certificatesLocked(ctx context.Context, spec *agentapi.Spec) []agentapi.Problem {
	if spec.TLS == nil {
		return nil
	}
	_, held, err := a.readPKI()
	if err == nil {
		err = a.certifyLocked(ctx, spec, held)
	}
	if err != nil {
		return []agentapi.Problem{problem("the node's certificates are not installed", refusedPKI("the node's certificates are not installed", err), "")}
	}
	return nil
}

func (a *Agent) certifyLocked(ctx context.Context, spec *agentapi.Spec, held pki.Held) error {
	const what = "the node has no certificate"
	switch {
	case a.isExternal(spec):
		return a.certifyExternalLocked(ctx, spec)
	case len(held.CAs) == 0:
		return &agentapi.Error{What: what, Why: "the cluster's CA is not on this node", Next: noCANext}
	case held.Cluster != spec.Cluster.ID:
		return &agentapi.Error{What: what, Why: fmt.Sprintf("its CA belongs to cluster %s, but the spec is for %s", held.Cluster, spec.Cluster.ID),
			Next: "Move " + string(a.keyring.Dir()) + " elsewhere, and import the CA from the cluster's servers.", Field: "cluster.id"}
	case held.Node != spec.Node:
		return &agentapi.Error{What: what, Why: fmt.Sprintf("its CA was installed for node %q, but the spec is for %q", held.Node, spec.Node),
			Next: "Move " + string(a.keyring.Dir()) + " elsewhere, and import the CA from the cluster's servers.", Field: "node"}
	case needsSigner(spec, held) && held.Leaf == nil:
		return &agentapi.Error{What: what, Why: "a server must sign the certificate of a client node: " + due(spec, held, time.Now()), Next: "Apply the cluster, or run holdfast tls rotate."}
	case !spec.IsClient() && !held.CAKey && held.Leaf != nil && pki.IsClientNode(held.Leaf):
		return &agentapi.Error{What: what, Why: "the spec is for a server, but the node has a client node certificate and no CA key", Next: noCANext}
	}
	now := time.Now()
	if why := due(spec, held, now); why != "" && !needsSigner(spec, held) {
		a.log.Info("regenerating the key and certificate", "why", why)
		if err := a.keyring.Issue(certificateHosts(spec), spec.TLS.Rotation, now); err != nil {
			return err
		}
	}
	err := a.deliverCertificates(ctx, spec)
	if _, _, lerr := a.readPKI(); lerr != nil {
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
		return fmt.Sprintf("rotation is %q, but should be %q", held.Rotation, spec.TLS.Rotation)
	}
	if life := leaf.NotAfter.Sub(leaf.NotBefore); now.After(leaf.NotAfter.Add(-life/3)) && !pki.IsClientNode(leaf) { // a client node's certificate expires with its CA
		return fmt.Sprintf("it expires at %s and is in the last third of its lifetime", leaf.NotAfter.UTC().Format(time.RFC3339))
	}
	return ""
}

// renewCertificates reissues the certificate if it is due, without a full convergence. On failure it requests a
// convergence, which reports the problem and retries.
func (a *Agent) renewCertificates(ctx context.Context) {
	a.mu.Lock()
	spec := a.mu.spec
	a.mu.Unlock()
	if spec == nil || len(a.pendingCertificates(spec)) == 0 {
		return
	}
	give, err := a.takeTurn(ctx)
	if err != nil {
		return // the convergence in progress renews it
	}
	problems := a.certificatesLocked(ctx, spec)
	give()
	if len(problems) > 0 {
		a.converge(false)
	}
}

// pendingCertificates returns the operations that certificatesLocked would perform.
func (a *Agent) pendingCertificates(spec *agentapi.Spec) []agentapi.Operation {
	if spec.TLS == nil {
		return nil
	}
	held, err := a.held()
	if err != nil || len(held.CAs) == 0 {
		return nil // certificatesLocked reports the problem
	}
	if why := due(spec, held, time.Now()); why != "" && !needsSigner(spec, held) && !a.isExternal(spec) {
		return []agentapi.Operation{{Part: agentapi.PartCertificates, Field: "tls", Text: "regenerate the node's key and certificate: " + why}}
	}
	at, err := a.place()
	if err != nil {
		return nil
	}
	differ, err := a.copiesDiffer(at)
	if err != nil || len(differ) == 0 {
		return nil
	}
	return []agentapi.Operation{{Part: agentapi.PartCertificates, Field: "tls", Text: "copy " + strings.Join(differ, ", ") + " to " + at.Certs()}}
}

// deliverCertificates installs changed certificates and notifies the engine.
func (a *Agent) deliverCertificates(ctx context.Context, spec *agentapi.Spec) error {
	at, err := a.place()
	if err != nil {
		return err
	}
	changed, err := a.installCertificates(at)
	if err != nil || !changed {
		return err
	}
	// The engine also polls the files every few seconds. Signal it only once it is listening, because an earlier signal
	// could kill it.
	if _, err := a.probe(ctx, spec); err == nil {
		return a.sup.Hangup()
	}
	return nil
}

// A certFile is one of the engine's certificate files.
type certFile struct {
	path string
	text []byte
}

// outdatedCopies returns the engine's files that differ from the keyring, in the order in which to replace them: a CA is
// trusted before its certificate is used. Between key and certificate the pair does not match. A running engine then keeps
// the previous pair, and one that is starting is started again.
func (a *Agent) outdatedCopies(at nodedir.EngineFiles) ([]certFile, error) {
	files, err := a.keyring.Files()
	if err != nil {
		return nil, err
	}
	to := pki.Dir(at.Certs()).Node()
	all := []certFile{{to.CA, files.CA}, {to.Key, files.Key}, {to.Cert, files.Cert}}
	all = append(all, a.signerCopy(at)...)
	return slices.DeleteFunc(all, func(f certFile) bool { return isInstalled(at, f.path, f.text) }), nil
}

// installCertificates updates the engine's copies, and reports whether any has changed.
func (a *Agent) installCertificates(at nodedir.EngineFiles) (changed bool, err error) {
	if err := makeCerts(at); err != nil {
		return false, err
	}
	if !a.keyring.IsExternal() { // those were checked when they arrived
		if _, err := a.keyring.Load(time.Now()); err != nil {
			return false, err // keep the copies, which may still work
		}
	}
	if err := a.removeSignerCopy(at); err != nil {
		return false, err
	}
	outdated, err := a.outdatedCopies(at)
	if err != nil || len(outdated) == 0 {
		return false, err
	}
	for _, f := range outdated {
		if err := replace(at, f.path, f.text); err != nil {
			return true, fmt.Errorf("install %s: %w", f.path, err)
		}
	}
	a.log.Info("installed certificates for the engine", "dir", at.Certs())
	return true, nil
}

// copiesDiffer returns the names of the outdated copies.
func (a *Agent) copiesDiffer(at nodedir.EngineFiles) (names []string, err error) {
	outdated, err := a.outdatedCopies(at)
	for _, f := range outdated {
		names = append(names, filepath.Base(f.path))
	}
	return names, err
}

// engineCertificates loads the engine's copies.
func (a *Agent) engineCertificates(spec *agentapi.Spec) (*pki.Bundle, error) {
	at, err := a.place()
	if err != nil {
		return nil, err
	}
	return scopeOf(spec).Load(pki.Dir(at.Certs()).Node(), pki.Identity{Cluster: spec.Cluster.ID, Role: pki.Node, Name: spec.Node}, time.Now())
}

// makeCerts creates the certificate directory. If the engine runs as another user, the agent still owns the directory
// and the engine's group can only read it. Otherwise that user could redirect the agent's writes.
func makeCerts(at nodedir.EngineFiles) error {
	dir, mode := at.Certs(), fs.FileMode(0o700)
	if err := os.MkdirAll(dir, mode); err != nil {
		return err
	}
	if at.UID >= 0 {
		mode = 0o750
		if err := os.Lchown(dir, os.Geteuid(), at.GID); err != nil {
			return err
		}
	}
	return os.Chmod(dir, mode)
}

// isInstalled reports whether the file at path contains b and is accessible only to the engine's user.
func isInstalled(at nodedir.EngineFiles, path string, b []byte) bool {
	fi, err := os.Lstat(path)
	if err != nil || !fi.Mode().IsRegular() || fi.Mode().Perm() != 0o600 {
		return false
	}
	if st, ok := fi.Sys().(*syscall.Stat_t); at.UID >= 0 && (!ok || int(st.Uid) != at.UID || int(st.Gid) != at.GID) {
		return false
	}
	have, err := os.ReadFile(path)
	return err == nil && bytes.Equal(have, b)
}

// replace atomically and durably writes b to path. The file is accessible only to the engine's user from the moment it
// appears under that name.
func replace(at nodedir.EngineFiles, path string, b []byte) error {
	return atomicfile.Write(path, b, atomicfile.Owner{UID: at.UID, GID: at.GID, Mode: 0o600})
}

// running returns the spec that the engine was started with, or nil if no engine is running.
func (a *Agent) running(spec *agentapi.Spec) *agentapi.Spec {
	p := a.sup.State().Process
	if p == nil {
		return nil
	}
	if run := a.runs(p); run.spec != nil {
		return run.spec
	}
	return spec // the engine has not reported its configuration yet
}

// probe returns the certificates that the engine uses. It connects to the server port, because the HTTPS port may not
// request a client certificate.
func (a *Agent) probe(ctx context.Context, spec *agentapi.Spec) (pki.InUse, error) {
	ctx, cancel := context.WithTimeout(ctx, engineQueryTimeout)
	defer cancel()
	b, err := a.engineCertificates(spec)
	if err != nil {
		return pki.InUse{}, err
	}
	return pki.Probe(ctx, net.JoinHostPort(spec.BindAddress, strconv.Itoa(spec.Ports.Server)), b)
}

// behind describes which of the node's certificates the engine does not use yet. See agentapi.PKI.
func (a *Agent) behind(ctx context.Context, spec *agentapi.Spec, held pki.Held) string {
	if spec == nil || spec.TLS == nil || held.Leaf == nil {
		return ""
	}
	at, err := a.place()
	if err != nil {
		return err.Error()
	}
	switch differ, err := a.copiesDiffer(at); {
	case err != nil:
		return err.Error()
	case len(differ) > 0:
		return "the engine's copies of " + strings.Join(differ, ", ") + " differ"
	}
	running := a.running(spec)
	if running == nil || running.TLS == nil {
		return "" // an engine reads the copies when it starts
	}
	if _, err := a.engineCertificates(running); err != nil && a.keyring.IsExternal() {
		return "" // its chain has expired: the node is cut off already, and must not delay new certificates
	}
	in, err := a.probe(ctx, running)
	switch {
	case err != nil:
		return "the engine does not report which certificates it uses: " + err.Error()
	case !in.Leaf.Equal(held.Leaf):
		return "the engine has not loaded the new certificate yet"
	case !in.Trusts(held.CAs):
		return "the engine has not loaded the new ca.crt yet"
	}
	return ""
}
