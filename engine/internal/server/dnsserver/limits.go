// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/portlimit"
)

const (
	// maxQueries is the number of concurrent queries. Further ones are dropped, and their clients retry. Half of them
	// may wait for recursors, so that a recursor that does not respond cannot block the catalog's names.
	maxQueries = 1024
	// reservedQueries are served even if the ledger is full.
	reservedQueries = 4
	maxConns        = 1024
	// writeTimeout closes the connection of a client that does not read its responses.
	writeTimeout = 2 * time.Second
	// freeRecords is the size up to which a response is built and sent without a turn at the gate.
	freeRecords = 8
	// turnTimeout drops a response that has waited for CPU time. With a longer queue, every response could arrive after its
	// resolver has given up.
	turnTimeout = time.Second
	// stackBytes is the cost of a goroutine that serves a query.
	stackBytes = 16 << 10
)

// upstreamCost is that of a connection to a recursor or to another node.
var upstreamCost = budget.Cost{Bytes: stackBytes, Descriptors: 1}

// limits share a server among the addresses of its clients.
type limits struct{ conns, queries, recursions *portlimit.Pool }

func newLimits(cfg *Config) limits {
	files := cmp.Or(cfg.Descriptors, math.MaxInt32)
	queries := portlimit.Options{
		Limit: "dns_queries", What: "DNS queries",
		Ledger: cfg.Ledger, Kind: budget.Request, Cost: budget.Cost{Bytes: stackBytes}, Max: maxQueries, Reserved: reservedQueries,
	}
	if cfg.Relays {
		queries.Cost.Descriptors = 1
	}
	return limits{
		conns: portlimit.New(portlimit.Options{ // two bytes from the client allocate a message of the largest size
			Limit: "dns_conns", What: "DNS connections",
			Ledger: cfg.Ledger, Kind: budget.Connection, Cost: budget.Cost{Bytes: stackBytes + dns.MaxMsgSize, Descriptors: 1},
			Max: min(maxConns, files/4), WriteTimeout: writeTimeout,
		}),
		queries: portlimit.New(queries),
		recursions: portlimit.New(portlimit.Options{
			Limit: "dns_recursors", What: "queries to recursors",
			Ledger: cfg.Ledger, Kind: budget.Request, Cost: upstreamCost, Max: min(maxQueries/2, files/4),
		}),
	}
}

type clientKey struct{}

func withClient(ctx context.Context, c budget.Client) context.Context {
	return context.WithValue(ctx, clientKey{}, c)
}

// clientOf returns the client of the query that a context belongs to.
func clientOf(ctx context.Context) budget.Client {
	c, _ := ctx.Value(clientKey{}).(budget.Client)
	return c
}
