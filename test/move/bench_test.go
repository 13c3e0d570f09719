// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

var (
	keyCount      = flag.Int("keys", 100_000, "the number of keys of 100 bytes for BenchmarkPause")
	machineCounts = flag.String("machines", "10,100", "the sizes of the fleets for BenchmarkPause, separated by commas")
	realCount     = flag.Int("real", 10, "how many of the machines run an agent and a client node; the others are simulated")
)

// BenchmarkPause reports the pause that holdfast migrate expects, the one that it reports, and the longest write of a client,
// for the switch and for the way back. A write that fails on the way there fails the benchmark.
//
// Every machine has a service with a check, and a lock whose session it renews. A real machine runs a Consul agent, a client
// node and a writer. A simulated one is an external node in the catalog, which migrate copies, and a connection that follows
// the phase as a client node does. It renews its session through a real machine. It causes no gossip, mirrors no agent, and is
// not among the agents that migrate checks.
func BenchmarkPause(b *testing.B) {
	require(b)
	for size := range strings.SplitSeq(*machineCounts, ",") {
		machines, err := strconv.Atoi(size)
		must(b, err)
		b.Run(fmt.Sprintf("keys=%d/machines=%d/real=%d", *keyCount, machines, min(machines, *realCount)), func(b *testing.B) {
			measurePause(b, machines)
		})
	}
}

func measurePause(b *testing.B, machines int) {
	f := newFleet(b, min(machines, *realCount))
	for _, m := range f.clients {
		m.defineWeb()
	}
	f.startAgents()
	f.fill(*keyCount)
	for i := range machines {
		through := f.clients[i%len(f.clients)]
		node := through.name
		if i >= len(f.clients) {
			node = f.registerExternal(i)
		}
		f.holdLock(through, node)
	}
	g := f.openGuide()
	g.prepareAll()
	for i := range machines - len(f.clients) {
		f.followPhase(f.holdfasts[i%servers])
	}
	writers := f.startWriters()
	writers.verify(f.direct(f.consuls[0]))
	f.journal.expectNone("preparing")

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(g.status().ExpectedPause, "expected-s")
	g.placeFence()
	writers.takeLongest()
	b.ReportMetric(g.script(g.switchCommand()).Pause, "pause-s")
	writers.verify(f.direct(f.holdfasts[0]))
	b.ReportMetric(writers.takeLongest().Seconds(), "longest-write-s")
	f.journal.expectNone("the switch")

	g.removeFence()
	b.ReportMetric(g.script(g.backCommand()).Pause, "back-pause-s")
	writers.verify(f.direct(f.consuls[0]))
	b.ReportMetric(writers.takeLongest().Seconds(), "back-longest-write-s")
}

// fill stores keys of 100 bytes in Consul.
func (f *fleet) fill(keys int) {
	f.t.Helper()
	type set struct {
		Verb, Key string
		Value     []byte
	}
	const maxOperations = 128
	consul := f.direct(f.consuls[0])
	var operations []struct{ KV set }
	for i := range keys {
		kv := set{Verb: "set", Key: fmt.Sprintf("data/%03d/%d", i%1000, i), Value: fmt.Appendf(nil, "%0100d", i)}
		operations = append(operations, struct{ KV set }{kv})
	}
	for batch := range slices.Chunk(operations, maxOperations) {
		body, err := json.Marshal(batch)
		must(f.t, err)
		consul.await(http.MethodPut, "/v1/txn", string(body))
	}
}

// registerExternal adds a node with an instance of web to Consul's catalog, and returns its name.
func (f *fleet) registerExternal(i int) string {
	f.t.Helper()
	node := fmt.Sprint("simulated", i)
	f.direct(f.consuls[0]).must(http.MethodPut, "/v1/catalog/register", fmt.Sprintf(`{
		"Node": %q, "Address": "198.51.100.1", "Service": {"Service": "web", "Port": 8080},
		"Check": {"Name": "web", "ServiceID": "web", "Status": "passing"}
	}`, node))
	return node
}

// holdLock acquires a lock for a node, and renews its session through a machine, with the defaults of Consul's client library.
func (f *fleet) holdLock(through *machine, node string) {
	f.t.Helper()
	const ttl = 15 * time.Second
	api := through.local(appToken)
	checks := `["serfHealth"]`
	if node != through.name {
		checks = "[]"
	}
	created := api.must(http.MethodPut, "/v1/session/create", fmt.Sprintf(`{"Node": %q, "TTL": %q, "NodeChecks": %s}`, node, ttl, checks))
	session := decode[struct{ ID string }](f.t, created).ID
	if api.must(http.MethodPut, "/v1/kv/locks/"+node+"?acquire="+session, "") != "true" {
		f.t.Fatalf("%s has not acquired its lock", node)
	}
	f.repeat("the session of "+node, ttl/2, func(ctx context.Context) error {
		_, err := api.call(ctx, http.MethodPut, "/v1/session/renew/"+session, "")
		return err
	})
}

// followPhase keeps a blocking query for the phase open.
func (f *fleet) followPhase(server *machine) {
	api := f.direct(server)
	var revision uint64
	f.repeat("the query for the phase", 10*time.Millisecond, func(ctx context.Context) error {
		move, err := get[migrateproto.Move](ctx, api, fmt.Sprintf("%s?index=%d&wait=%s", migrateproto.MovePath, revision, migrateproto.MoveWait))
		revision = max(revision, move.Revision)
		return err
	})
}
