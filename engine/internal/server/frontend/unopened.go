// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnsserver"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// reopenInterval is the time between attempts to open a port that a node can run without.
const reopenInterval = 5 * time.Second

// unopened holds a problem for each configured listener that the node runs without.
type unopened struct {
	mu  sync.Mutex
	all map[string]api.Problem // by listener
}

// add reports whether this is the listener's first failure.
func (u *unopened) add(listener string, err error, next string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.all == nil {
		u.all = map[string]api.Problem{}
	}
	_, known := u.all[listener]
	u.all[listener] = api.Problem{Kind: string(health.Other), What: listener + " cannot be opened", Why: err.Error(), Next: next}
	return !known
}

func (u *unopened) remove(listener string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.all, listener)
}

func (u *unopened) problems() (found []api.Problem) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, listener := range slices.Sorted(maps.Keys(u.all)) {
		found = append(found, u.all[listener])
	}
	return found
}

// listenDNS opens DNS at each address, and returns those at which it failed.
func (f *Frontend) listenDNS(cfg dnsserver.Config, addresses []string) (closed []string) {
	for _, address := range addresses {
		one := cfg
		one.Address = address
		listener := "the DNS port at " + address
		dns, err := dnsserver.Start(one)
		if err == nil {
			f.dns = append(f.dns, dns)
			f.unopened.remove(listener)
			continue
		}
		closed = append(closed, address)
		if f.unopened.add(listener, err, "Free the port, which the node keeps trying, or change ports.dns") {
			cfg.Logger.Error("this node does not serve DNS until it can open the port", "address", address, "error", err)
		}
	}
	f.explainer.Store(dnsserver.NewExplainer(cfg, len(f.dns) > 0))
	return closed
}

// openDNSLater keeps trying the closed addresses, and the inherited ones once they are due. It returns when all are open, or the
// node drains.
func (f *Frontend) openDNSLater(cfg dnsserver.Config, closed []string) {
	inherited := f.opts.Listeners.inherited(redirect.DNS)
	for len(closed) > 0 || len(inherited) > 0 {
		var again <-chan time.Time
		if len(closed) > 0 {
			again = time.After(reopenInterval)
		}
		var due <-chan struct{}
		if len(inherited) > 0 {
			due = f.inherits
		}
		select {
		case <-again:
		case <-due:
			closed = append(closed, inherited...)
			inherited = nil
		case <-f.Draining().Done():
			return
		}
		closed = f.listenDNS(cfg, closed)
	}
}

// listenEventually opens a port that the node can run without. While that fails, the status has a problem, and the
// listener's Accept keeps trying. key is the port's configuration key.
func (f *Frontend) listenEventually(name, key, address string, listen func(string) (net.Listener, error)) net.Listener {
	late := f.newLateListener(name, key, address, listen)
	if ln, err := late.open(); err == nil {
		late.cancel()
		return ln
	}
	return late
}

// newLateListener is listenEventually without the first attempt.
func (f *Frontend) newLateListener(name, key, address string, listen func(string) (net.Listener, error)) *lateListener {
	listener := name + " at " + address
	open := func() (net.Listener, error) {
		ln, err := listen(address)
		if err == nil {
			f.unopened.remove(listener)
		} else if f.unopened.add(listener, err, "Free the port, which the node keeps trying, or change "+key) {
			f.log.Warn("cannot open "+name+" yet", "address", address, "error", err)
		}
		return ln, err
	}
	late := &lateListener{address: address, open: open}
	late.ctx, late.cancel = context.WithCancel(context.Background())
	return late
}

// A lateListener opens its port in Accept.
type lateListener struct {
	address string
	open    func() (net.Listener, error)
	ctx     context.Context // canceled by Close
	cancel  context.CancelFunc
	// due, if set, is closed when the port may be opened. It is read and cleared under mu.
	due <-chan struct{}

	mu struct {
		sync.Mutex // held until the port is open, or ctx is canceled
		opened     net.Listener
	}
}

// await returns the open listener, or net.ErrClosed.
func (l *lateListener) await() (net.Listener, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.mu.opened == nil {
		l.pauseLocked()
		if l.ctx.Err() != nil {
			return nil, net.ErrClosed
		}
		if ln, err := l.open(); err == nil {
			l.mu.opened = ln
		}
	}
	return l.mu.opened, nil
}

// pauseLocked waits for the next attempt, or for Close.
func (l *lateListener) pauseLocked() {
	if l.due == nil {
		retry.Sleep(l.ctx, reopenInterval)
		return
	}
	select {
	case <-l.due:
		l.due = nil
	case <-l.ctx.Done():
	}
}

// Accept implements net.Listener.
func (l *lateListener) Accept() (net.Conn, error) {
	ln, err := l.await()
	if err != nil {
		return nil, err
	}
	return ln.Accept()
}

// Close implements net.Listener.
func (l *lateListener) Close() error {
	l.cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.opened == nil {
		return nil
	}
	return l.mu.opened.Close()
}

// Addr implements net.Listener.
func (l *lateListener) Addr() net.Addr { return peernet.Addr(l.address) }
