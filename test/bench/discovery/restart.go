// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/cgroup"
)

var (
	serverQuota    = figure{"CPU quota of a server", perSecondCPU}
	firstWrite     = figure{"time to the first write", millis}
	newTerms       = figure{"elections", count}
	termsOnLeaving = figure{"elections when all disconnect", count}
	newConnections = figure{"new connections per node", count}
	// These divide the connections of a fleet that gossips. The first is a part of newConnections.
	gossipConnections = figure{"of those, for gossip", count}
	relayConnections  = figure{"of those, for requests and views", count}
)

// restartQuota is the quota of a server, in CPUs. It is fixed, so that a lower idle cost does not make the restart harder.
const restartQuota = 0.25

var restartGoals = goals{firstWrite: atMost(10_000), lastWatcher: atMost(20_000), newTerms: atMost(1), termsOnLeaving: atMost(0), newConnections: atMost(3)}

func keyWatchRestart(ctx context.Context, t *trial) error {
	return t.restartUnder(ctx, len(t.clients)+t.size.hosts(), func(f *keyFleet) error {
		_, err := f.connect(ctx)
		return err
	})
}

// restartUnder kills all servers under a fleet, and starts them with a CPU quota. connect starts the agents of the fleet.
func (t *trial) restartUnder(ctx context.Context, agents int, connect func(*keyFleet) error) error {
	if err := cgroup.Check(); err != nil {
		return fmt.Errorf("%w: it needs root: %w", errUnsupported, err)
	}
	return t.withKeyFleet(ctx, agents, watchesPerNode, func(f *keyFleet) error {
		err := connect(f)
		if err != nil {
			return err
		}
		t.record(serverQuota, 1e3*restartQuota)
		for _, n := range t.servers {
			n.quota, err = cgroup.New(t.system.Name()+"-"+n.name, restartQuota)
			if err != nil {
				return err
			}
		}
		termBefore, termErr := t.term(ctx)
		acceptedBefore, err := tcpCounter(acceptedCounter)
		if err := errors.Join(termErr, err); err != nil {
			return err
		}
		failed := f.restartServers(ctx)
		accepted, err := tcpCounter(acceptedCounter)
		if err != nil {
			return errors.Join(failed, err)
		}
		realNodes := agents == len(t.clients)
		t.record(newConnections, (accepted-acceptedBefore)/float64(f.started))
		if realNodes && failed == nil {
			failed = t.recordByUse(ctx)
		}
		term, err := t.term(ctx)
		if err == nil {
			t.record(newTerms, float64(term-termBefore))
		}
		if err := errors.Join(failed, err); err != nil {
			return err
		}
		if realNodes { // they stay connected without watches
			return nil
		}
		return f.disconnect(ctx, term)
	})
}

// recordByUse records the connections that the servers have accepted from client nodes since their start, if they count them.
func (t *trial) recordByUse(ctx context.Context) error {
	var relay, gossip float64
	for _, n := range t.servers {
		err := t.root(n).send(ctx, http.MethodGet, "/v1/agent/metrics?format=prometheus", nil, func(r response) error {
			relay += acceptedFor("relay", string(r.body))
			gossip += acceptedFor("gossip", string(r.body))
			return nil
		})
		if err != nil && t.system.Name() == holdfastName {
			return err
		}
	}
	nodes := float64(len(t.clients))
	if relay == 0 {
		return nil
	}
	t.record(relayConnections, relay/nodes)
	t.record(gossipConnections, gossip/nodes)
	return nil
}

// acceptedFor returns the metric peer.accepted of a use from Prometheus's text format, or 0.
func acceptedFor(use, metrics string) float64 {
	_, rest, _ := strings.Cut(metrics, `peer_accepted{use="`+use+`"} `)
	text, _, _ := strings.Cut(rest, "\n")
	value, _ := strconv.ParseFloat(text, 64) // 0 if the server lacks the metric
	return value
}

// disconnect stops all nodes at once, and counts the elections that follow.
func (f *keyFleet) disconnect(ctx context.Context, termBefore uint64) error {
	f.stop()
	if err := sleep(ctx, 10*f.t.duration); err != nil {
		return err
	}
	term, err := f.t.term(ctx)
	if err == nil {
		f.t.record(termsOnLeaving, float64(term-termBefore))
	}
	return err
}

// restartServers measures from the start of the servers until every node has received a later change.
func (f *keyFleet) restartServers(ctx context.Context) error {
	t := f.t
	f.outage.Store(true)
	for _, n := range t.servers {
		n.Kill()
	}
	err := sleep(ctx, 10*t.duration)
	start := time.Now()
	for _, n := range t.servers {
		err = errors.Join(err, t.launch(n))
	}
	if err != nil {
		return err
	}
	err = t.setUp(ctx, t.servers[0], "/v1/kv/app/restarted", nil)
	if err != nil {
		return err
	}
	t.record(firstWrite, milliseconds(time.Since(start)))
	profiled := t.saveProfiles(ctx, t.servers, cpuProfile(20*t.duration))
	var last time.Time
	err = t.await(ctx, "a change at every node", func(ctx context.Context) (err error) {
		last, err = f.change(ctx, 0)
		return err
	})
	if err == nil {
		t.record(lastWatcher, milliseconds(last.Sub(start)))
	}
	return errors.Join(err, profiled(), sleep(ctx, 10*t.duration)) // later elections and connections count too
}

// These count the TCP connections that the network namespace has accepted, and that it has tried to open.
const acceptedCounter, dialedCounter = "PassiveOpens", "ActiveOpens"

func tcpCounter(counter string) (float64, error) {
	const file = "/proc/net/snmp"
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	column := -1
	for line := range strings.Lines(string(text)) { // a line of names precedes their values
		fields := strings.Fields(line)
		if column >= 0 && column < len(fields) {
			return strconv.ParseFloat(fields[column], 64)
		}
		column = slices.Index(fields, counter)
	}
	return 0, fmt.Errorf("%s lacks %s", file, counter)
}
