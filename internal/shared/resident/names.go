// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package resident

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// staleAfter is how long a lookup may take before its callers use the previous addresses.
	staleAfter = 50 * time.Millisecond
	// lookupTimeout ends a lookup that no caller waits for.
	lookupTimeout = 30 * time.Second
	// nextAddressAfter is the head start of each address of a host over the next, as in RFC 8305.
	nextAddressAfter = 250 * time.Millisecond
)

// peers is shared by the process, like the resolver that it wraps.
var peers = &addressCache{lookup: systemLookup}

// systemLookup returns the addresses in the order in which net.Dial would try them.
func systemLookup(ctx context.Context, host string) (addresses []string, err error) {
	ips, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	for _, ip := range ips {
		addresses = append(addresses, ip.String())
	}
	return addresses, err
}

// LookupHost returns the IP addresses of a host. If the resolver is slow or fails temporarily, it returns those of the last
// successful lookup. It remembers every name that resolves, so it is meant for the peers of a node.
func LookupHost(ctx context.Context, host string) ([]string, error) {
	return peers.addresses(ctx, host)
}

// Dial connects to a TCP address, and resolves its host with LookupHost.
func Dial(ctx context.Context, d *net.Dialer, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if _, notIP := netip.ParseAddr(host); err != nil || host == "" || notIP == nil {
		return d.DialContext(ctx, "tcp", address)
	}
	ips, err := LookupHost(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	return dialAny(ctx, ips, func(ctx context.Context, ip string) (net.Conn, error) {
		return d.DialContext(ctx, "tcp", net.JoinHostPort(ip, port))
	})
}

// dialAny returns the first connection that succeeds, or the first error. ips must not be empty.
func dialAny(ctx context.Context, ips []string, dial func(context.Context, string) (net.Conn, error)) (conn net.Conn, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	results := make(chan result) // one from each attempt, all of which are received
	for pending := 0; pending > 0 || len(ips) > 0; {
		var next <-chan time.Time
		if len(ips) > 0 {
			go func(ip string) {
				c, err := dial(ctx, ip)
				results <- result{c, err}
			}(ips[0])
			ips, pending, next = ips[1:], pending+1, time.After(nextAddressAfter)
		}
		select {
		case <-next:
		case r := <-results:
			switch pending--; {
			case r.err != nil:
				err = cmp.Or(err, r.err)
			case conn == nil:
				conn, ips = r.conn, nil
				cancel()
			default:
				_ = r.conn.Close() // it was never used
			}
		}
	}
	if conn != nil {
		return conn, nil
	}
	return nil, err
}

// addressCache remembers the last addresses of each host, and runs at most one lookup per host.
type addressCache struct {
	lookup func(ctx context.Context, host string) ([]string, error)
	mu     struct {
		sync.Mutex
		hosts map[string]*hostEntry
	}
}

// hostEntry is guarded by the cache's mutex.
type hostEntry struct {
	addresses []string
	err       error         // of the last lookup
	started   time.Time     // of the running lookup
	done      chan struct{} // closed by the running lookup; nil if none runs
}

func (c *addressCache) addresses(ctx context.Context, host string) ([]string, error) {
	c.mu.Lock()
	e := c.mu.hosts[host]
	if e == nil {
		if c.mu.hosts == nil {
			c.mu.hosts = map[string]*hostEntry{}
		}
		e = &hostEntry{}
		c.mu.hosts[host] = e
	}
	if e.done == nil {
		e.started, e.done = time.Now(), make(chan struct{})
		go c.refresh(context.WithoutCancel(ctx), host, e) // ends within lookupTimeout
	}
	done := e.done
	var stale <-chan time.Time
	if len(e.addresses) > 0 {
		stale = time.After(staleAfter - time.Since(e.started))
	}
	c.mu.Unlock()

	select {
	case <-done:
	case <-stale:
	case <-ctx.Done():
		return nil, &net.DNSError{Name: host, Err: ctx.Err().Error(), UnwrapErr: ctx.Err(), IsTimeout: errors.Is(ctx.Err(), context.DeadlineExceeded)}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(e.addresses) == 0 {
		return nil, cmp.Or[error](e.err, &net.DNSError{Name: host, Err: "no such host", IsNotFound: true})
	}
	return slices.Clone(e.addresses), nil
}

func (c *addressCache) refresh(ctx context.Context, host string, e *hostEntry) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addresses, err := c.lookup(ctx, host)
	c.mu.Lock()
	defer c.mu.Unlock()
	if dns, ok := errors.AsType[*net.DNSError](err); err == nil || ok && dns.IsNotFound {
		e.addresses = addresses
	}
	if len(e.addresses) == 0 {
		delete(c.mu.hosts, host)
	}
	close(e.done)
	e.err, e.done = err, nil
}
