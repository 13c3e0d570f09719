// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package autojoin resolves the configured entries for other servers to addresses. IP addresses are used unchanged,
// names are resolved through DNS, and labels or tags are looked up in AWS, Azure or Compute Engine.
//
// Each cloud's own library finds the credentials and the endpoint. The few requests for lists are made here, because the
// libraries' clients, and therefore hashicorp/go-discover, would add tens of megabytes of source code to every build.
package autojoin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/joinentry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/resident"
)

// A result from a cloud is cached for minReuse at first. The time doubles, up to maxReuse, whenever the request
// fails or returns the same result.
const (
	minReuse = time.Second
	maxReuse = time.Minute
)

// A Finder resolves the entries of retry_join repeatedly. It is safe for concurrent use.
type Finder struct {
	entries []string
	port    string
	client  *http.Client
	turn    chan struct{}       // held while clouds is used; depth 1; never closed
	clouds  map[string]*listing // by entry
}

// NewFinder returns a Finder. port is the default for entries that do not specify a port.
func NewFinder(entries []string, port int) *Finder {
	return &Finder{entries: entries, port: strconv.Itoa(port), client: http.DefaultClient, turn: make(chan struct{}, 1), clouds: map[string]*listing{}}
}

// Addresses resolves all entries to host:port addresses. The result may be partial if there is an error. Errors from
// a cloud are not cached: only the call that sent the failed request returns one.
func (f *Finder) Addresses(ctx context.Context) ([]string, error) {
	var all []string
	var errs []error
	for _, entry := range f.entries {
		resolve := addressesOf
		if joinentry.IsCloud(entry) {
			resolve = f.instances
		}
		found, err := resolve(ctx, entry, f.port)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", joinentry.Redact(entry), err))
		}
		all = append(all, found...)
	}
	return all, errors.Join(errs...)
}

func (f *Finder) instances(ctx context.Context, entry, port string) ([]string, error) {
	select {
	case f.turn <- struct{}{}:
		defer func() { <-f.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if f.clouds[entry] == nil {
		q, err := newQuery(entry)
		if err != nil {
			return nil, err
		}
		f.clouds[entry] = &listing{fetch: func(ctx context.Context) ([]string, error) {
			ctx, cancel := context.WithTimeout(ctx, queryTimeout)
			defer cancel()
			return q.hosts(ctx, f.client)
		}}
	}
	hosts, err := f.clouds[entry].get(ctx)
	return joined(hosts, port), err
}

// A listing caches the result of a query.
type listing struct {
	fetch func(context.Context) ([]string, error)
	hosts []string
	// complete is the latest result without an error.
	complete []string
	reuse    time.Duration
	until    time.Time
}

func (l *listing) get(ctx context.Context) ([]string, error) {
	if time.Now().Before(l.until) {
		return l.hosts, nil
	}
	hosts, err := l.fetch(ctx)
	switch {
	case err == nil:
		l.complete = slices.Clone(hosts)
	case len(hosts) == 0:
		hosts = slices.Clone(l.hosts)
	default:
		// The machines that were not listed may still run. Partial results do not add up, because every result may be one.
		hosts = append(hosts, l.complete...)
	}
	slices.Sort(hosts)
	if hosts = slices.Compact(hosts); !slices.Equal(hosts, l.hosts) {
		l.reuse = 0
	}
	l.hosts, l.reuse = hosts, min(max(2*l.reuse, minReuse), maxReuse)
	l.until = time.Now().Add(l.reuse - rand.N(l.reuse/4))
	return l.hosts, err
}

// addressesOf resolves an address or a DNS name.
func addressesOf(ctx context.Context, entry, port string) ([]string, error) {
	host, own, err := joinentry.ParseAddress(entry)
	if err != nil {
		return nil, err
	}
	own = cmp.Or(own, port)
	if net.ParseIP(host) != nil {
		return joined([]string{host}, own), nil
	}
	hosts, err := resident.LookupHost(ctx, host)
	if e, ok := errors.AsType[*net.DNSError](err); ok && strings.Contains(entry, "=") {
		redacted := *e // see joinentry.Redact
		redacted.Name = "..."
		err = &redacted
	}
	return joined(hosts, own), err
}

func joined(hosts []string, port string) (all []string) {
	for _, h := range hosts {
		all = append(all, net.JoinHostPort(h, port))
	}
	return all
}
