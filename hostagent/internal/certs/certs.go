// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package certs manages a node's certificates for the host agent. It issues and renews the node's certificate, installs
// the engine's copies, keeps a copy of the CA on each data disk, and implements the agent's /v1/pki requests. Package
// pki defines the files, and package rotation orders these operations across a cluster.
//
// Changes are serialized by the agent's turn semaphore (Host.TakeTurn). Reconcile, RecoverCA and CopyCA require the caller
// to hold it. Renew and the requests that change the certificates take it themselves. The Manager's own lock comes last in
// the order of locks, and is never held during I/O or a call to the Host.
//
// Manager.Known and Problems do no I/O, so the status can use them while any disk is stalled. The other methods block
// while the boot disk is stalled. Every call on a data disk has a timeout.
package certs

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/status"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

const (
	diskTimeout  = 5 * time.Second        // for reading or writing the CA's copy on a data disk
	probeTimeout = 700 * time.Millisecond // for a connection to the engine
)

// Host is what a Manager needs from its agent. The Manager calls none of these functions while it holds its lock.
type Host struct {
	// Spec returns the current spec, or nil.
	Spec func() *agentapi.Spec
	// TakeTurn waits for exclusive permission to change the node. The returned function releases it.
	TakeTurn func(context.Context) (give func(), err error)
	// Converge requests a convergence, and does not wait for it.
	Converge func()
	// HasProblems reports whether the last convergence left problems.
	HasProblems func() bool
	// EngineFiles returns where the engine reads its files.
	EngineFiles func() (nodedir.EngineFiles, error)
	// Running returns the spec that the engine was started with, or nil if no engine is running. It returns its
	// argument if the engine has not reported its configuration.
	Running func(*agentapi.Spec) *agentapi.Spec
	// Hangup makes a running engine read its certificates again.
	Hangup func() error
	// StoreUnmounted reports whether the mount of any store is missing.
	StoreUnmounted func(*agentapi.Spec) bool
	// Disks bounds the calls on data disks.
	Disks *status.Bounded
}

// A Manager manages the certificates of one node. It is safe for concurrent use.
type Manager struct {
	host    Host
	log     hclog.Logger
	keyring *pki.Keyring
	mu      struct {
		sync.Mutex
		pki    *agentapi.PKI   // as last observed; nil without certificates
		caCopy agentapi.CACopy // empty until the data disks have been read
	}
}

// New returns the Manager of the node directory dir. It does no I/O.
func New(dir string, host Host, log hclog.Logger) *Manager {
	return &Manager{host: host, log: log, keyring: pki.NewKeyring(vfs.OS{}, pki.Dir(filepath.Join(dir, nodedir.PKIDir)))}
}

// Load reads the certificates that a previous agent left, if there are any.
func (m *Manager) Load() {
	if !pki.Exists(string(m.keyring.Dir())) {
		return
	}
	if _, _, err := m.readPKI(); err != nil { // the convergence reports this if it needs them
		m.log.Warn("the node's certificates cannot be read", "error", err)
	}
}

// readPKI reads the node's certificates and caches them for the status.
func (m *Manager) readPKI() (agentapi.PKI, pki.Held, error) {
	recipient, err := m.keyring.Recipient()
	if err != nil {
		return agentapi.PKI{}, pki.Held{}, err
	}
	held, err := m.held()
	if err != nil {
		return agentapi.PKI{}, held, err
	}
	p := agentapi.PKI{
		Cluster: agentapi.Cluster{Name: held.ClusterName, ID: held.Cluster}, Node: held.Node, Recipient: recipient,
		CAs: []agentapi.Certificate{}, CAKey: held.CAKey, CARotation: held.CARotation, Rotation: held.Rotation,
		Exposed: held.Exposed, External: m.keyring.IsExternal(), SupportsRoles: true,
	}
	for _, c := range held.CAs {
		p.CAs = append(p.CAs, describe(c, held.CAs))
	}
	if held.Leaf != nil {
		p.Certificate = new(describe(held.Leaf, held.CAs))
	}
	spec := m.host.Spec()
	m.mu.Lock()
	m.mu.pki, p.CACopy = nil, m.caCopyLocked(spec)
	if len(p.CAs) > 0 {
		seen := p
		m.mu.pki = &seen
	}
	m.mu.Unlock()
	return p, held, nil
}

// Known returns the certificates as they were last read, or nil if the node has none.
func (m *Manager) Known() *agentapi.PKI {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.pki
}

// Problems returns the warnings about the certificates p, which may be nil. started is when the agent started.
func Problems(p *agentapi.PKI, started time.Time) []agentapi.Problem {
	return append(expiringCA(p, time.Now()), exposedCA(p, started)...)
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

// exposedCA recommends a rotation while a client node still trusts a CA whose private key it once had.
func exposedCA(p *agentapi.PKI, since time.Time) []agentapi.Problem {
	if p == nil || !p.Exposed {
		return nil
	}
	return []agentapi.Problem{{
		What: "this client node had the CA key", Why: "the key was deleted, but a copy of it or of the node's previous certificate can still be used to act as a server",
		Next: "Change tls.ca_rotation and apply, or run `holdfast tls rotate -ca`. API clients then need new certificates.",
		At:   since, Beside: true, Kind: string(health.Certificate),
	}}
}
