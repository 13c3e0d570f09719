// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enroll

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// Options configure a Keeper. All but Hosts, GossipKey, Patient and TLS are required.
type Options struct {
	// Node is the node's name, and Address its IP address.
	Node, Address string
	// Hosts are further IP addresses and DNS names for the certificate.
	Hosts []string
	// CAFile authenticates the servers at the first start. It is read again for each attempt.
	CAFile string
	Dir    pki.Dir
	// Token returns the secret for one request.
	Token func() (string, error)
	// GossipKey authorizes a request without a token, if the CA is external.
	GossipKey []byte
	// Patient makes Start retry after any refusal, as Consul does, because the token may be created later.
	Patient bool
	// Servers returns host:port of the server ports to try.
	Servers func(context.Context) []string
	Dial    func(ctx context.Context, address string) (net.Conn, error)
	TLS     pki.Options
	Logger  hclog.Logger
}

const (
	// checkInterval is how often a node compares its CAs with a server's, and the longest delay between two attempts.
	checkInterval = time.Minute
	// minDelay is the shortest delay between two attempts.
	minDelay = time.Second
	// busyGrace is how long busy servers are no problem, because a fleet may be reconnecting.
	busyGrace = time.Minute
)

// A Keeper holds and renews the certificate of a client node. It implements node.Security.
type Keeper struct {
	*pki.Certs // constant once Start has returned

	opts     Options
	identity pki.Identity
	csr      []byte
	keyID    string
	renew    bool   // the certificate is from an earlier run, so the address or the token may have changed
	last     string // address of the server that responded last
	known    authorities

	busySince time.Time // zero unless the last check found only busy servers

	wake    chan struct{} // HandshakeFailed → Run; depth 1; never closed
	problem atomic.Pointer[api.Problem]
}

// Start returns once the node has a valid certificate. It retries while no server is available, and fails if the servers refuse.
// With a valid certificate on disk it contacts no server.
func Start(ctx context.Context, o Options) (*Keeper, error) {
	authority, err := o.TLS.Scope.LoadTrust(o.CAFile, "", time.Now())
	if err != nil {
		return nil, err
	}
	k := &Keeper{opts: o, identity: pki.Identity{Cluster: authority.Cluster, Role: pki.Node, Name: o.Node}, wake: make(chan struct{}, 1)}
	if err := k.openKey(); err != nil {
		return nil, err
	}
	if k.known.list, err = readAuthorities(o.Dir); err != nil {
		o.Logger.Warn("cannot read the enrollment authorities: this node trusts none until a server sends them", "error", err)
	}
	k.recallServerCheck()
	if k.renew = k.load(nil, nil) == nil; k.renew {
		return k, nil
	}
	for delay := minDelay; ; delay = min(2*delay, checkInterval/4) {
		failure, permanent := k.check(ctx)
		switch {
		case failure == nil:
			return k, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case permanent && !o.Patient:
			return nil, &problem.Cause{What: "the node cannot obtain a certificate", Why: failure.Why, Next: failure.Next}
		}
		o.Logger.Warn("waiting for a certificate", "why", failure.Why, "next", failure.Next)
		if !retry.Sleep(ctx, jitter(delay)) {
			return nil, ctx.Err()
		}
	}
}

// openKey reads the node's key. It creates one if there is none, or if the files are another node's, as on a cloned disk.
func (k *Keeper) openKey() error {
	if err := k.opts.Dir.Make(); err != nil {
		return err
	}
	files := k.opts.Dir.Node()
	key, err := pki.ReadKey(files.Key)
	cloned, unread := k.isCloned()
	if unread != nil {
		return unread
	}
	if cloned || errors.Is(err, fs.ErrNotExist) {
		if key, err = pki.NewKey(); err == nil {
			err = pki.WriteKey(files.Key, key)
		}
	} else if failedRead(err) != nil {
		return fmt.Errorf("reading the key of this node: %w: if that persists, delete the file, and the node enrolls with a new key", err)
	}
	if err != nil {
		return err
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return err
	}
	k.keyID = enrollproto.KeyID(public)
	k.csr, err = pki.NewRequest(key)
	return err
}

// isCloned reports whether the stored certificate is another node's. It fails only if the CAs cannot be read, because
// without the stored ones the node would trust a retired CA again.
func (k *Keeper) isCloned() (bool, error) {
	var cas []*x509.Certificate
	for _, path := range []string{k.opts.Dir.CA(), k.opts.CAFile} {
		t, err := k.opts.TLS.Scope.LoadTrust(path, k.identity.Cluster, time.Now())
		if err == nil {
			cas = append(cas, t.CAs...)
		} else if failedRead(err) != nil {
			return false, fmt.Errorf("reading the CAs of this node: %w: if that persists, replace the file with the cluster's current CA certificate", err)
		}
	}
	certs, err := pki.ReadCerts(k.opts.Dir.Node().Cert)
	if failedRead(err) != nil {
		k.opts.Logger.Warn("cannot read the certificate: if that persists, this node requests another for the same key", "error", err)
	}
	if err != nil {
		return false, nil //nolint:nilerr // only a certificate that was read justifies a new key
	}
	id, _, _ := k.opts.TLS.Scope.Identify(certs[0], cas) // an error yields the zero identity, which also counts as another node's
	return id.Name != k.identity.Name || id.Cluster != "" && k.identity.Cluster != "" && id.Cluster != k.identity.Cluster, nil
}

// failedRead returns err if a file could not be read, and nil if it is missing or its content is refused.
func failedRead(err error) error {
	if _, failed := errors.AsType[*fs.PathError](err); failed && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// loadCAs returns the valid CAs in a file, or nil if the file is refused.
func (k *Keeper) loadCAs(path string) []*x509.Certificate {
	t, err := k.opts.TLS.Scope.LoadTrust(path, k.identity.Cluster, time.Now())
	if err != nil {
		return nil
	}
	return t.CAs
}

// KeyID returns the value for node.Gossip.KeyID.
func (k *Keeper) KeyID() string { return k.keyID }

// HandshakeFailed makes Run check the CAs now. It does not block.
func (k *Keeper) HandshakeFailed() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// Problem returns why the certificate is not being renewed, or nil.
func (k *Keeper) Problem() *api.Problem { return k.problem.Load() }

// Run renews the certificate in the last third of its lifetime and after a CA rotation, until ctx is done.
func (k *Keeper) Run(ctx context.Context) {
	for delay := minDelay; ; {
		failure, _ := k.check(ctx)
		if ctx.Err() != nil {
			return
		}
		k.report(failure)
		idle := jitter(checkInterval)
		if failure == nil {
			delay = minDelay
		} else {
			delay, idle = min(2*delay, checkInterval), 0
		}
		if !retry.Sleep(ctx, jitter(delay)) || !retry.SleepOrWake(ctx, idle, k.wake) {
			return
		}
	}
}

func (k *Keeper) report(failure *enrollproto.Refusal) {
	if failure == nil || !failure.Busy {
		k.busySince = time.Time{}
	} else if k.busySince.IsZero() {
		k.busySince = time.Now()
	}
	if time.Since(k.busySince) < busyGrace { // an earlier problem remains
		return
	}
	if failure == nil {
		k.problem.Store(nil)
		return
	}
	p := &api.Problem{Kind: string(health.Certificate), What: "the node cannot renew its certificate", Why: failure.Why, Next: failure.Next}
	if old := k.problem.Swap(p); old == nil || old.Next != p.Next {
		k.opts.Logger.Warn(p.What, "why", p.Why, "next", p.Next, "valid_until", k.Current().Leaf.NotAfter.UTC().Format(time.RFC3339))
	}
}

// check tries the servers until one succeeds. Otherwise it returns the most informative failure, which is permanent if every
// server that responded has refused for good.
func (k *Keeper) check(ctx context.Context) (failure *enrollproto.Refusal, permanent bool) {
	t := trust{configured: k.loadCAs(k.opts.CAFile), stored: k.loadCAs(k.opts.Dir.CA()), scope: k.opts.TLS.Scope} // either file is enough
	const unreachable = "Check retry_join, and that the firewall allows the server port."
	failure = &enrollproto.Refusal{Why: "no server was found", Next: unreachable, Temporary: true}
	responded := false
	for address := range k.servers(ctx) {
		err := k.exchange(ctx, address, t, k.renew)
		if err == nil {
			k.last, k.renew = address, false
			if !k.known.current { // the server may be cut off from the others
				k.last = ""
			}
			return nil, false
		}
		if stored := k.loadCAs(k.opts.Dir.CA()); stored != nil {
			t.stored = stored // the server may have retired a CA before it refused
		}
		switch r, refused := errors.AsType[*enrollproto.Refusal](err); {
		case refused && responded && r.Busy:
			failure.Temporary = true
		case refused && (!responded || r.Temporary || failure.Busy):
			temporary := r.Temporary || failure.Busy
			failure = new(*r)
			failure.Temporary = temporary
			failure.Why = fmt.Sprintf("server %s: %s", address, r.Why)
			responded = true
		case !responded:
			failure.Why = fmt.Sprintf("server %s: %v", address, err)
		}
	}
	return failure, !failure.Temporary
}

// servers yields the last server first, so that a routine check needs no discovery, and then the others in random order.
func (k *Keeper) servers(ctx context.Context) func(yield func(string) bool) {
	return func(yield func(string) bool) {
		if k.last != "" && !yield(k.last) {
			return
		}
		all := slices.Clone(k.opts.Servers(ctx))
		rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		for _, address := range all {
			if address != k.last && (ctx.Err() != nil || !yield(address)) {
				return
			}
		}
	}
}

// jitter spreads the requests of machines that started together.
func jitter(d time.Duration) time.Duration { return d - rand.N(d/4) }
