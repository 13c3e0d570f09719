// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// rereadInterval is how often a node retries to read its keyring.
const rereadInterval = time.Second

// withKey completes the options of the server port with what the gossip key protects, and sets f.proof.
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
	f.proof = peernet.RequiredProof
	if g.AcceptUnencrypted {
		f.proof = peernet.OptionalProof
	}
	o.Proof = f.proof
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
	if s.keys == nil && time.Since(s.read) >= rereadInterval {
		s.keys, s.err = gossip.StoredKeys(f.opts.StateDir, f.opts.Gossip.Key)
		s.read = time.Now()
	}
	return s.keys, s.err
}

var errStopsEncrypting = errors.New("this node has ignored encrypt_verify_outgoing = false so far, and would now send unencrypted gossip: " +
	"remove that setting. If you need it, add it again after the node has rejoined its cluster")

// PrepareKey reads the keyring, so that no handshake waits for the disk. It fails if an upgrade would stop the encryption of gossip.
func (f *Frontend) PrepareKey() error {
	g := f.opts.Gossip
	if g == nil || len(g.Key) == 0 {
		return nil
	}
	if g.SendUnencrypted {
		switch ignored, err := gossip.IgnoredOutgoing(f.opts.StateDir); {
		case err != nil:
			return err
		case ignored:
			return errStopsEncrypting
		}
	}
	if f.proof != peernet.NoProof {
		_, _ = f.gossipKeys() // each handshake reports the error
	}
	return nil
}

// keyProblem reports a server port that does not require the gossip key although the node has one, or returns nil.
func (f *Frontend) keyProblem() *api.Problem {
	if f.proof != peernet.OptionalProof {
		return nil
	}
	return &api.Problem{
		Kind: string(health.Weak), What: "the server port does not require the gossip key", Why: "encrypt_verify_incoming is false",
		Next: "Once all nodes have the key, remove encrypt_verify_outgoing on all of them, and then encrypt_verify_incoming",
	}
}

// AuthenticatesPeers reports whether every other node must have a certificate, or prove the gossip key.
func (f *Frontend) AuthenticatesPeers() bool {
	return f.opts.Security != nil || f.proof == peernet.RequiredProof
}

// Unauthenticated reports whether other machines can use the server port with neither a certificate nor the gossip key.
func (f *Frontend) Unauthenticated() bool {
	if f.AuthenticatesPeers() || !f.opts.Listeners.Plaintext {
		return false
	}
	host, _, _ := net.SplitHostPort(f.opts.ServerAddress) // validated
	ip, err := netip.ParseAddr(host)
	return err == nil && !ip.IsLoopback() // the only name that is allowed is localhost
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
