// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
)

// A fleet that fitted before an outage settles after it, and the load that it offers falls while the servers are away.

const (
	// loadWindow is the time over which load is compared. It is a multiple of the period of the nodes' large packets.
	loadWindow = 18 * time.Second
	// lastReadyTime is how long the nodes may take to learn that the last server is ready. Each then tests that path with a large packet.
	lastReadyTime = time.Second
	// backOffTime is how long a node may take to notice an outage, and to reach its longest pause.
	backOffTime = 20 * time.Second
	// dialInterval is the shortest time between the attempts of a node after that.
	dialInterval = 3 * time.Second
	// reconnectTime is how long the nodes may take to be ready once all servers are.
	reconnectTime = 10 * time.Second
	// connectionsPerServer is how many connections a node may open to each server because of one event. When all restart, it may
	// move to a server that has yet to stop, and connect again afterwards.
	connectionsPerServer = 2
	// handshakeBytes allows for a node that returns to its preferred server.
	handshakeBytes = 8 << 10
)

// offered is the load that a fleet offers to the servers.
type offered struct{ dials, bytes int64 }

func (o offered) since(earlier offered) offered {
	return offered{o.dials - earlier.dials, o.bytes - earlier.bytes}
}

func (f *fleet) total() (sum offered) {
	for _, n := range f.nodes {
		sum.dials += n.dials.Load()
		sum.bytes += n.bytes.Load()
	}
	return sum
}

// measure returns the load of the next window.
func (f *fleet) measure(window time.Duration) offered {
	before := f.total()
	time.Sleep(window)
	return f.total().since(before)
}

// takeOpened returns the most connections that one node has opened since the last call.
func (f *fleet) takeOpened() (most int64) {
	for _, n := range f.nodes {
		most = max(most, n.opened.Swap(0))
	}
	return most
}

// awaitFleet reports whether there is a fleet, and all its nodes have become ready in time.
func (w *world) awaitFleet() bool {
	return len(w.fleet.nodes) > 0 && w.await("the fleet is ready", reconnectTime, func(context.Context) error {
		for _, n := range w.fleet.nodes {
			if err := n.client.Ready(); err != nil {
				return fmt.Errorf("%s: %w", n.name, err)
			}
		}
		return nil
	})
}

func (w *world) measureFleetAtRest() {
	if !w.awaitFleet() {
		return
	}
	time.Sleep(5 * time.Second) // the nodes register
	w.fleet.atRest = w.fleet.measure(loadWindow)
	w.Note("the fleet at rest: %+v in %v, after at most %d connections per node", w.fleet.atRest, loadWindow, w.fleet.takeOpened())
	if w.fleet.atRest.bytes == 0 {
		w.Fail("the simulator does not recognize the connections of the fleet")
	}
}

// judgeFleetLoad checks the loadWindow that follows backOffTime without a write, once per outage, until end is closed.
func (w *world) judgeFleetLoad(end chan struct{}) {
	f := &w.fleet
	if len(f.nodes) == 0 {
		return
	}
	var totals []offered // one per second
	judge.Every(time.Second, end, func() {
		if time.Since(w.committed("default")) < backOffTime {
			totals = nil
			return
		}
		totals = append(totals, f.total())
		if len(totals) != 1+int(loadWindow/time.Second) {
			return
		}
		load := f.total().since(totals[0])
		w.Note("the fleet without servers: %+v in %v", load, loadWindow)
		if load.bytes >= f.atRest.bytes || load.dials > int64(len(f.nodes))*int64(loadWindow/dialInterval) {
			w.Fail("the load of the fleet has not fallen while the servers are away: %+v in %v, and %+v at rest", load, loadWindow, f.atRest)
		}
	})
}

// judgeFleetSettles is called when the servers have recovered from all faults.
func (w *world) judgeFleetSettles() {
	if !w.awaitFleet() {
		return
	}
	f := &w.fleet
	opened := f.takeOpened()
	events := max(w.begun.Load()-1, 1)                           // without the one that settles
	perEvent := int64(connectionsPerServer*len(w.members()) + 1) // and one to return to the preferred server
	if opened > perEvent*events {
		w.Fail("a node of the fleet has opened %d connections for %d events", opened, events)
	}
	for _, window := range []time.Duration{lastReadyTime, loadWindow} {
		load := f.measure(window)
		w.Note("the fleet has settled with at most %d connections per node: %+v in %v", opened, load, window)
		if load.bytes > 2*f.atRest.bytes+load.dials*handshakeBytes {
			w.Fail("the fleet has not settled: %+v in %v, and %+v at rest", load, window, f.atRest)
		}
	}
	if again := f.takeOpened(); again > 1 {
		w.Fail("a node of the settled fleet has opened %d connections", again)
	}
}
