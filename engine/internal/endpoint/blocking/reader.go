// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package blocking performs the HTTP API's reads as their parameters require: it applies the consistency mode, ?max_stale
// and ?cached, waits for a change after ?index, and sets the index headers. Every attempt is authorized again.
// [Reader.Serve] keeps a query waiting while its response is unchanged.
package blocking

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Backend is the part of a node that a Reader uses besides the Guard.
type Backend interface {
	authz.Replica
	MemberLister
	Waiter
}

// A Reader reads a node's data through its Guard. It is safe for concurrent use.
type Reader struct {
	node    *request.Node
	guard   *authz.Guard
	backend Backend
	answers answers
}

// NewReader returns the Reader of a node.
func NewReader(node *request.Node, guard *authz.Guard, backend Backend) *Reader {
	return &Reader{node: node, guard: guard, backend: backend}
}

// Read executes q, as a blocking query if requested, and sets the response headers.
func (rd *Reader) Read(w http.ResponseWriter, r *http.Request, p *request.Params, q kv.Query) (kv.Answer, error) {
	return repeat(rd, w, r, p, q, func(c contract.Consistency) (kv.Answer, uint64, contract.Meta, error) {
		a, m, err := rd.guard.Read(r.Context(), p.Partition, q, c)
		return a, a.Index, m, err
	})
}

// Sessions is like Read for authz.Guard.Sessions.
func (rd *Reader) Sessions(w http.ResponseWriter, r *http.Request, p *request.Params, node string) (authz.ReadableSessions, error) {
	hold := func(bytes int) error { return admission.Reserve(w, bytes) }
	q := kv.Query{Kind: kv.QuerySessions, Key: node}
	return repeat(rd, w, r, p, q, func(c contract.Consistency) (authz.ReadableSessions, uint64, contract.Meta, error) {
		v, m, err := rd.guard.Sessions(r.Context(), p.Partition, node, c, hold)
		return v, v.All.Index(), m, err
	})
}

// repeat calls read until its result, of which it also returns the index, may be sent. It then sets the response headers.
func repeat[T any](
	rd *Reader, w http.ResponseWriter, r *http.Request, p *request.Params, q kv.Query, read func(contract.Consistency) (T, uint64, contract.Meta, error),
) (none T, _ error) {
	wait, err := rd.Query(w, p, q)
	if err != nil {
		return none, err
	}
	for c := p.Consistency(); ; {
		result, index, m, err := read(c)
		if err != nil {
			return none, err
		}
		if c == contract.Stale && p.MaxStale > 0 && m.LastContact > p.MaxStale {
			c = contract.Default // too stale for this client: read from the leader
			continue
		}
		if wait.Ready(index) {
			request.WriteMeta(w.Header(), index, m, c)
			return result, nil
		}
		admission.Release(w) // what read has charged
		if err := wait.Wait(r.Context()); err != nil {
			return none, err
		}
	}
}

// Catalog returns the state from which to serve q, and sets the index headers. For a blocking query, it waits until the
// state is newer than the client's index.
func (rd *Reader) Catalog(w http.ResponseWriter, r *http.Request, p *request.Params, q kv.Query) (acl.ReadableCatalog, error) {
	if err := p.Filter.Parse(); err != nil {
		return acl.ReadableCatalog{}, err
	}
	wait, err := rd.Query(w, p, q)
	if err != nil {
		return acl.ReadableCatalog{}, err
	}
	c := p.Consistency()
	if p.Cached {
		c, p.MaxStale = cachedRead(r)
	}
	for {
		all, m, err := rd.guard.Catalog(r.Context(), p.Partition, c)
		if err == nil { // the node may have caught up with the start of a migration
			err = rd.guard.AdmitReadDuringMigration(r.Context(), p.Traits)
		}
		switch {
		case p.Cached && c == contract.Stale && errors.Is(err, contract.ErrNotReady):
			c = contract.Default
		case err != nil:
			return acl.ReadableCatalog{}, err
		case c == contract.Stale && p.MaxStale > 0 && m.LastContact > p.MaxStale:
			c = contract.Default // too stale for this client: read from the leader
		case wait.Ready(all.Index(q)):
			request.WriteMeta(w.Header(), all.Index(q), m, c)
			if p.Cached {
				writeCacheMeta(w.Header(), m, c)
			}
			return all, nil
		default:
			if err := wait.Wait(r.Context()); err != nil {
				return acl.ReadableCatalog{}, err
			}
		}
	}
}

// cachedRead returns the mode and the maximum staleness that a request's Cache-Control header allows. 0 means no limit.
// A server's replica is the cache for ?cached: a hit is a stale read, and a miss is a read at the leader.
func cachedRead(r *http.Request) (c contract.Consistency, maxAge time.Duration) {
	for directive := range strings.SplitSeq(strings.ToLower(r.Header.Get("Cache-Control")), ",") {
		switch name, value, _ := strings.Cut(strings.TrimSpace(directive), "="); name {
		case "no-cache", "must-revalidate":
			return contract.Default, 0
		case "max-age":
			seconds, err := strconv.ParseInt(value, 10, 32)
			if err != nil || seconds <= 0 {
				return contract.Default, 0
			}
			maxAge = time.Duration(seconds) * time.Second
		}
	}
	return contract.Stale, maxAge
}

func writeCacheMeta(h http.Header, m contract.Meta, c contract.Consistency) {
	if c != contract.Stale {
		h.Set("X-Cache", "MISS")
		return
	}
	h.Set("X-Cache", "HIT")
	h.Set("Age", strconv.Itoa(int(m.LastContact/time.Second)))
}

// MemberLister is a Backend that knows the servers of the cluster.
type MemberLister interface {
	// Members returns the leader's current view of a partition's servers. With Stale it returns the latest view that
	// this node received.
	Members(ctx context.Context, partition string, c contract.Consistency) (contract.Members, contract.Meta, error)
	// MembersChanged blocks until Members may have an Index greater than after. See Waiter.Changed.
	MembersChanged(ctx context.Context, partition string, after uint64) (seen uint64, err error)
}

// membersWaiter is a Waiter that blocks until the members change.
type membersWaiter struct{ MemberLister }

func (m membersWaiter) Changed(ctx context.Context, partition string, _ kv.Query, after uint64) (uint64, error) {
	return m.MembersChanged(ctx, partition, after)
}

// Members returns the leader's view of the servers. For a blocking query, it waits until that view is newer than the
// client's index.
func (rd *Reader) Members(w http.ResponseWriter, r *http.Request, p *request.Params) (*contract.Members, error) {
	wait, err := rd.Unreplicated(w, p, membersWaiter{rd.backend})
	if err != nil {
		return nil, err
	}
	for c := p.Consistency(); ; {
		all, m, err := rd.backend.Members(r.Context(), p.Partition, c)
		switch {
		case err != nil:
			return nil, err
		case c == contract.Stale && p.MaxStale > 0 && m.LastContact > p.MaxStale:
			c = contract.Default // too stale for this client: read from the leader
		case wait.Ready(all.Index):
			request.WriteMeta(w.Header(), all.Index, m, c)
			return &all, nil
		default:
			if err := wait.Wait(r.Context()); err != nil {
				return nil, err
			}
			if _, err := rd.guard.Identity(r.Context()); err != nil {
				return nil, err
			}
		}
	}
}
