// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// A simulator runs one client node that connects to a server and follows a service, on the protocol of the system's real
// client nodes. The node does not gossip, serves no requests, and discards the instances. It reports each index that it
// receives until it fails or ctx is done, and then closes its connection without notice.
type simulator func(ctx context.Context, server *node, service, token string, report func(index uint64)) error

// errUnsupported means that a system cannot run a workload. That is not a failure.
var errUnsupported = errors.New("not supported")

// A fleet is as many simulated client nodes as there are watchers, each with its own token. They have the numbers of the
// first catalog nodes.
type fleet struct {
	t        *trial
	simulate simulator
	service  service
	all      []int
	nodes    []simulatedNode
}

type simulatedNode struct {
	last    atomic.Pointer[sighting] // its state is the index
	cancel  context.CancelFunc       // nil before the first start
	running sync.WaitGroup
}

// withFleet connects a fleet for the duration of a measurement. What it costs while it waits counts as background.
func withFleet(measure func(context.Context, *fleet) error) measurement {
	return withCatalog(func(ctx context.Context, t *trial) (err error) {
		f := &fleet{t: t, service: t.size.medium(), nodes: make([]simulatedNode, t.size.Watchers)}
		for i := range f.nodes {
			f.all = append(f.all, i)
		}
		if f.simulate, err = t.system.simulator(t); err != nil {
			return err
		}
		if err := t.createWatcherTokens(ctx); err != nil {
			return err
		}
		defer func() {
			if f.stop(f.all); err == nil {
				err = t.rest(ctx)
			}
		}()
		err = each(ctx, len(f.all), 16, func(waiting context.Context, i int) error {
			f.start(ctx, f.all[i:i+1])
			_, err := f.await(waiting, f.all[i:i+1], 1)
			return err
		})
		if err == nil {
			err = t.rest(ctx)
		}
		if err != nil {
			return err
		}
		return measure(ctx, f)
	})
}

// start starts nodes that are not running. Each retries until it is stopped.
func (f *fleet) start(ctx context.Context, nodes []int) {
	for _, i := range nodes {
		n := &f.nodes[i]
		ctx, cancel := context.WithCancel(ctx)
		n.cancel = cancel
		n.last.Store(nil)
		n.running.Go(func() {
			for ctx.Err() == nil {
				err := f.simulate(ctx, f.t.servers[i%serverCount], f.service.name, f.t.watcherTokens[i], func(index uint64) { f.t.fail(n.receive(int(index))) })
				if ctx.Err() == nil {
					f.t.fail(fmt.Errorf("simulated client node %d: %w", i, err))
					_ = sleep(ctx, 250*time.Millisecond) // the loop checks the context
				}
			}
		})
	}
}

func (f *fleet) stop(nodes []int) {
	for _, i := range nodes {
		if cancel := f.nodes[i].cancel; cancel != nil {
			cancel()
		}
	}
	for _, i := range nodes {
		f.nodes[i].running.Wait()
	}
}

func (n *simulatedNode) receive(index int) error {
	switch last := n.last.Load(); {
	case last == nil || index > last.state:
		n.last.Store(&sighting{index, time.Now()})
	case index < last.state:
		return wrongf("the index of a simulated client node went from %d to %d", last.state, index)
	}
	return nil
}

// await returns when the last of some nodes reached an index. After the timeout, it returns the current time and an error.
func (f *fleet) await(ctx context.Context, nodes []int, index uint64) (last time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, f.t.timeout)
	defer cancel()
	for _, i := range nodes {
		seen := f.nodes[i].last.Load()
		for ; seen == nil || seen.state < int(index); seen = f.nodes[i].last.Load() {
			if sleep(ctx, 2*time.Millisecond) != nil {
				return time.Now(), fmt.Errorf("simulated client node %d did not reach index %d within %v", i, index, f.t.timeout)
			}
		}
		if seen.at.After(last) {
			last = seen.at
		}
	}
	return last, nil
}

// awaitCurrent is await for the service's current index.
func (f *fleet) awaitCurrent(ctx context.Context, nodes []int) (time.Time, error) {
	var index uint64
	err := f.t.await(ctx, "the service's index", func(ctx context.Context) error {
		return f.t.app(f.t.servers[0]).send(ctx, http.MethodGet, f.service.path()+"?consistent", nil, func(r response) error {
			index = r.index
			return nil
		})
	})
	if err != nil {
		return time.Time{}, err
	}
	return f.await(ctx, nodes, index)
}

var waitingCPU = figure{"server CPU while they wait", perSecondCPU}

// calibrateFleet makes what a waiting fleet costs part of the background.
func (t *trial) calibrateFleet(ctx context.Context) error {
	// Nodes that have connected together also ping together, so the background must be a mean over whole intervals.
	idle, _, err := t.writeMeanwhile(ctx, func() error { return sleep(ctx, 20*t.duration) })
	if err != nil {
		return fmt.Errorf("measuring the idle fleet: %w", err)
	}
	for n, spent := range idle.spent {
		t.background[n] = cost{spent.cpu / idle.length.Seconds(), spent.written / idle.length.Seconds()}
	}
	return nil
}

// fleetChange changes one check of the service that the fleet follows.
func fleetChange(ctx context.Context, f *fleet) error {
	t, watched, number := f.t, f.service.fanOut(nil, ""), 0
	err := t.calibrateFleet(ctx)
	if err != nil {
		return err
	}
	t.record(waitingCPU, t.background.sum(t.servers).cpu)
	resident, _ := memory(t.servers...)
	t.record(figure{"resident memory of a server", megabytes}, resident)
	err = t.repeat(ctx, func() error {
		return t.propagate(ctx, nil, func(ctx context.Context, c caller) (time.Time, error) {
			number++
			if err := watched.change(ctx, c, number); err != nil {
				return time.Time{}, err
			}
			return f.awaitCurrent(ctx, f.all)
		})
	})
	return errors.Join(err, t.reset(ctx, watched))
}

// fleetFailure stops 30 % of the fleet together and makes their node checks critical, while the others follow the service.
// Then the checks pass again, and all failed nodes restart together.
func fleetFailure(ctx context.Context, f *fleet) error {
	t := f.t
	var failing, surviving []int
	for _, i := range f.all {
		if fails(i) {
			failing = append(failing, i)
		} else {
			surviving = append(surviving, i)
		}
	}
	// measure records what an event costs until some nodes are up to date.
	measure := func(name string, nodes []int, event func() error) error {
		var took time.Duration
		w, err := t.observe(ctx, func() error {
			start := time.Now()
			if err := event(); err != nil {
				return err
			}
			last, err := f.awaitCurrent(ctx, nodes)
			took = last.Sub(start)
			return errors.Join(err, t.settle(ctx, 10*t.duration))
		})
		if took > 0 {
			t.record(figure{name + ": time to the last node", millis}, milliseconds(took))
			t.record(figure{name + ": server CPU", millis}, w.net(t.servers...).cpu)
			t.record(figure{name + ": bytes from servers", kilobytes}, w.net(t.servers...).written/1e3)
		}
		return err
	}
	return t.repeat(ctx, func() error {
		err := measure("failure", surviving, func() error {
			f.stop(failing)
			return t.failNodes(ctx, failing)
		})
		if err != nil {
			return err
		}
		if err := t.healNodes(ctx, failing); err != nil {
			return err
		}
		if _, err := f.awaitCurrent(ctx, surviving); err != nil {
			return err
		}
		if err := t.settle(ctx, t.limit); err != nil {
			return err
		}
		return measure("return", failing, func() error {
			f.start(ctx, failing)
			return nil
		})
	})
}
