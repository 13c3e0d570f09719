// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/keyproof"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// reviewInterval is how often a node checks whether older nodes need the exception, and retries to read its keyring.
const reviewInterval = time.Second

// withKey completes the options of the server port with what the gossip key protects, and sets f.guard.
func (f *Frontend) withKey(o peernet.Options) peernet.Options {
	g := f.opts.Gossip
	if g == nil || len(g.Key) == 0 || g.SparesServerPort {
		return o
	}
	o.Keys = f.gossipKeys
	if o.Security != nil {
		o.KeyBacksTLS = !g.AcceptUnencrypted
		o.KeyBacksRoles = o.KeyBacksTLS && g.BacksCertificates
		return o
	}
	f.guard = keyproof.NewGuard(keyproof.Config{
		Challenge: gossip.Challenge, Optional: g.AcceptUnencrypted,
		Dir: f.opts.StateDir, Signs: []string{"raft", gossip.MemoryFile}, Logger: f.log.Named("server"),
	})
	o.Guard = f.guard
	return o
}

// storedKeys are the keys of a node whose gossip has not started.
type storedKeys struct {
	sync.Mutex
	keys [][]byte
	err  error
	read time.Time
}

// gossipKeys returns the keyring. The server port needs it before gossip starts.
func (f *Frontend) gossipKeys() ([][]byte, error) {
	if pool := f.Gossip(); pool != nil {
		if keys := pool.LocalKeys(); len(keys) > 0 {
			return keys, nil
		}
	}
	s := &f.storedKeys
	s.Lock()
	defer s.Unlock()
	if s.keys == nil && time.Since(s.read) >= reviewInterval {
		s.keys, s.err = gossip.StoredKeys(f.opts.StateDir, f.opts.Gossip.Key)
		s.read = time.Now()
	}
	return s.keys, s.err
}

// BeginKeyProof records whether the node is new or was upgraded. It must precede the creation of a log, and StartGossip.
// servers are those that the node knows, with or without itself.
func (f *Frontend) BeginKeyProof(servers []contract.Server) {
	if f.guard == nil {
		return
	}
	_, _ = f.gossipKeys() // so that no handshake waits for the disk; each reports the error
	if err := f.guard.Begin(namesOf(servers), gossip.RememberedNames(f.opts.StateDir)); err != nil {
		f.log.Warn(exceptionNotSaved, "error", err)
	}
}

const exceptionNotSaved = "could not save whether older nodes are exempt from proving the gossip key: retrying"

func namesOf(servers []contract.Server) (names []string) {
	for _, s := range servers {
		names = append(names, s.Name)
	}
	return names
}

// reviewException keeps the guard informed and its file current, until the exception has ended for good or the node drains.
// Neither goroutine is awaited, because the disk may hang.
func (f *Frontend) reviewException(pool *gossip.Pool, servers func() []contract.Server) {
	enforced := f.guard.Enforced()
	go func() {
		for enforced.Err() == nil && retry.Sleep(f.Draining(), reviewInterval) {
			if len(pool.LocalKeys()) == 0 { // gossip has not started
				continue
			}
			f.guard.Review(keyproof.Evidence{
				Now: time.Now(), Members: provers(pool.Members()), Departed: f.departed(pool), Servers: namesOf(servers()),
				Forgeable: f.opts.Gossip.AcceptUnencrypted, Settle: pool.SettleTime(), ReconnectTimeout: pool.ReconnectTimeout(),
			})
		}
	}()
	go func() {
		for failed := false; retry.Sleep(f.Draining(), reviewInterval); {
			final := enforced.Err() != nil
			err := f.guard.Save()
			if err == nil && final {
				return
			}
			if err != nil && !failed {
				f.log.Warn(exceptionNotSaved, "error", err)
			}
			failed = err != nil
		}
	}()
}

// departed returns the nodes that have left, and those in need of the exception that gossip has removed.
func (f *Frontend) departed(pool *gossip.Pool) (names []string) {
	for _, m := range pool.Members() {
		if m.Status == gossip.Left {
			names = append(names, m.Name)
		}
	}
	needing, _ := f.guard.Exception()
	for _, name := range needing {
		if pool.Reaped(name) {
			names = append(names, name)
		}
	}
	return names
}

// forget is gossip.Config.Forget.
func (f *Frontend) forget(name string) bool { return f.guard != nil && f.guard.Forget(name) }

func provers(members []gossip.Member) (all []keyproof.Member) {
	for _, m := range members {
		if m.Status == gossip.Left {
			continue
		}
		all = append(all, keyproof.Member{
			Name: m.Name, LiveServer: m.Status == gossip.Alive && m.Tags["role"] == string(RoleServer), Proves: m.Tags[gossip.ProofTag] != "",
		})
	}
	return all
}

// keyProblem reports a server port that does not require the gossip key although the node has one, or returns nil.
func (f *Frontend) keyProblem() *api.Problem {
	if f.guard == nil {
		return nil
	}
	const what = "the server port does not require the gossip key"
	needing, excepts := f.guard.Exception()
	switch {
	case f.guard.Optional:
		return &api.Problem{
			Kind: string(health.Weak), What: what, Why: "encrypt_verify_incoming is false",
			Next: "Once all nodes have the key, remove encrypt_verify_outgoing on all of them, and then encrypt_verify_incoming",
		}
	case !excepts:
		return nil
	case len(needing) == 0:
		return &api.Problem{
			Kind: string(health.LenientDefault), What: what + " yet", Why: "this node is checking that no node of 0.5.0 or earlier is left",
			Next: "Wait for a minute after it has reached a server",
		}
	}
	var older []api.Subject
	for _, name := range needing {
		older = append(older, api.Subject{Type: api.SubjectNode, Name: name, Detail: name})
	}
	return health.About(api.Problem{
		Kind: string(health.LenientDefault), What: what + " yet, because some nodes may be unable to prove it",
		Next: "Upgrade and start these nodes, with the same key as this one. If one will not return, run holdfast force-leave -prune on the nodes that report it",
	}, older...)
}

// AuthenticatesPeers reports whether every other node must have a certificate, or prove the gossip key.
func (f *Frontend) AuthenticatesPeers() bool { return f.opts.Security != nil || f.requiresKey() }

// Unauthenticated reports whether other machines can use the server port with neither a certificate nor the gossip key.
func (f *Frontend) Unauthenticated() bool {
	if f.AuthenticatesPeers() || !f.opts.Listeners.Plaintext {
		return false
	}
	host, _, _ := net.SplitHostPort(f.opts.ServerAddress) // validated
	ip, err := netip.ParseAddr(host)
	return err == nil && !ip.IsLoopback() // the only name that is allowed is localhost
}

func (f *Frontend) requiresKey() bool {
	if f.guard == nil {
		return false
	}
	_, excepts := f.guard.Exception()
	return !excepts && !f.guard.Optional
}

// ACLProblem reports ACLs that the server port lets anyone bypass, or returns nil.
func (f *Frontend) ACLProblem(enabled bool) *api.Problem {
	if !enabled || !f.Unauthenticated() {
		return nil
	}
	p := &api.Problem{
		What: "ACLs are not enforced on the server port",
		Why:  fmt.Sprintf("%s requires neither TLS nor a gossip key, so anyone who can reach it can join the cluster, and read and write all data without a token", f.opts.ServerAddress),
		Next: "Give every node certificates with certs_dir, or ca_file, cert_file and key_file; or a gossip key with encrypt. Until then, restrict the port with a firewall",
	}
	if key := f.keyProblem(); key != nil {
		p.Next = "Restrict the port with a firewall until it requires the key. " + key.Next
	}
	return p
}
