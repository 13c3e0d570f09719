// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package routeattr defines the attributes of an HTTP route. The table in package routes assigns them, and the layers that a
// request passes through act on them, so that none of these layers has a list of paths.
package routeattr

// A Set is the traits of a route. Apart from the latency classes, every trait lifts a restriction, so the empty set is
// the strictest.
type Set uint32

// The traits.
const (
	// Fast allows the fast path: the response is short, and immediate unless a query parameter says otherwise.
	Fast Set = 1 << iota

	// SetupReads allows GET while the cluster's setup is pending.
	SetupReads
	// SetupWrites allows the other methods while the setup is pending, with the node's owner token.
	SetupWrites
	// DuringMigration allows requests while a migration is in progress.
	DuringMigration

	// CachedToken lets a client node authorize a write from its cache, for writes that are too frequent to consult the
	// servers for each.
	CachedToken
	// AnyDefaultPolicy lets a client node that is configured to deny by default relay a request without confirming that
	// the servers do so too.
	AnyDefaultPolicy

	// Unlimited exempts a route from the limits on rates and connections: it must work while a node is overloaded.
	Unlimited
	// Renewal counts a request only toward its client's rate, because it keeps a session or a check alive.
	Renewal
	// Archive lets a transfer take any amount of time.
	Archive
	// Lengthy lets a server work for minutes before it responds.
	Lengthy

	// Local makes a client node serve the route itself.
	Local
	// PerDatacenter makes a client node relay a request for a Local route if ?dc names another datacenter.
	PerDatacenter
	// View lets a client node serve a read from its view of the service or the keys in the path.
	View

	// Numbered lets a relay retry a write under a number, by which servers apply it once. That works only for a write
	// that is a single command.
	Numbered
	// Idempotent lets a relay retry a write like a read.
	Idempotent
	// CreatesToken lets a relay choose the secret of a new token, so that every attempt has the same result.
	CreatesToken

	// ReportsHealth means that status 503 is a result of the route, and is not counted as a failed request.
	ReportsHealth

	// KV, Txn, Session, Catalog and Stream are the classes of the latency metrics. A route has at most one.
	KV
	Txn
	Session
	Catalog
	Stream
)

// Has reports whether the set contains all of the traits.
func (s Set) Has(traits Set) bool { return s&traits == traits }

// A Lookup returns the traits of the requests for a path. It must not block or allocate.
type Lookup func(path string) Set
