// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// A keyAgent is a client node, real or simulated, as an application with one token uses it. It is safe for concurrent use.
type keyAgent interface {
	// Watch returns the index of a read that waits for a greater one than after.
	Watch(ctx context.Context, key string, after uint64) (uint64, error)
	// Close ends the calls of Watch, whose contexts must be canceled.
	Close()
}

// startAgent starts the agent with a number. It is safe for concurrent use.
type startAgent func(i int, token string) (keyAgent, error)

// hostAddress returns the source address of a simulated node. Each has its own, because servers limit what one address may do.
func hostAddress(i int) net.Addr {
	return &net.TCPAddr{IP: net.IPv4(127, 1, byte(i/250), byte(1+i%250))}
}

// A realAgent sends requests to a node of the testbed.
type realAgent struct {
	caller
	stale bool
}

func (b *testbed) realAgents(i int, token string) (keyAgent, error) {
	c := b.app(b.clients[i%len(b.clients)])
	c.token = token
	return realAgent{c, b.staleKeys}, nil
}

func (a realAgent) Watch(ctx context.Context, key string, after uint64) (index uint64, err error) {
	path := fmt.Sprintf("/v1/kv/%s?index=%d", key, after)
	if a.stale {
		path += "&stale"
	}
	err = a.send(ctx, http.MethodGet, path, nil, func(r response) error {
		var pairs []api.KVPair
		err := r.decode(&pairs)
		if err == nil && (len(pairs) != 1 || pairs[0].Key != key) {
			err = wrongf("got %v for the key %s", pairs, key)
		}
		index = r.index
		return err
	})
	return index, err
}

func (realAgent) Close() {}

// A keyFleet is agents that all watch the same keys.
type keyFleet struct {
	t       *trial
	keys    []*fleet // the watches of each key, by agent
	agents  []keyAgent
	started int // agents
	// outage is set while watches are expected to fail. They then pause as consul watch does.
	outage atomic.Bool

	ctx     context.Context // of the watches
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func watchedKey(k int) string { return fmt.Sprintf("app/watched/%02d", k) }

// withKeyFleet writes the keys, and calls measure with a fleet that has space for some agents.
func (t *trial) withKeyFleet(ctx context.Context, agents, keys int, measure func(*keyFleet) error) error {
	f := &keyFleet{t: t, agents: make([]keyAgent, agents)}
	for range keys {
		f.keys = append(f.keys, &fleet{t: t, nodes: make([]simulatedNode, agents)})
	}
	err := errors.Join(t.createWatcherTokens(ctx), f.changeAll(ctx), t.rest(ctx))
	if err != nil {
		return err
	}
	f.ctx, f.cancel = context.WithCancel(ctx)
	err = measure(f)
	f.stop()
	if err != nil {
		return err
	}
	return f.changeAll(ctx) // ends the queries that Consul's servers keep for watchers that have left
}

// add starts more agents, and returns when the servers have finished the work of accepting their watches.
func (f *keyFleet) add(ctx context.Context, count int, start startAgent) error {
	err := each(ctx, count, 8, func(ctx context.Context, offset int) error {
		i := f.started + offset
		agent, err := start(i, f.t.watcherTokens[i])
		if err != nil {
			return err
		}
		f.agents[i] = agent
		for k, watches := range f.keys {
			f.running.Go(func() { f.watch(agent, watchedKey(k), &watches.nodes[i]) })
		}
		for _, watches := range f.keys {
			_, err = watches.await(ctx, []int{i}, 1)
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	f.started += count
	return errors.Join(sleep(ctx, 2*f.t.duration), f.t.settle(ctx, 10*f.t.duration))
}

func (f *keyFleet) watch(agent keyAgent, key string, seen *simulatedNode) {
	var index uint64
	for {
		next, err := agent.Watch(f.ctx, key, index)
		switch {
		case f.ctx.Err() != nil:
			return
		case err != nil && f.outage.Load() && !errors.Is(err, errWrong):
			_ = sleep(f.ctx, 5*time.Second) // the next request notices a cancellation
		case err != nil:
			f.t.fail(fmt.Errorf("a watch of %s: %w", key, err))
			_ = sleep(f.ctx, 250*time.Millisecond) // the next request notices a cancellation
		default:
			index = next
			f.t.fail(seen.receive(int(index)))
		}
	}
}

// change writes a key, and returns when its last watcher received that.
func (f *keyFleet) change(ctx context.Context, k int) (time.Time, error) {
	server := f.t.app(f.t.servers[0])
	path := "/v1/kv/" + watchedKey(k)
	err := server.write(ctx, path, valueOf(uuid.NewV4().String()))
	if err != nil {
		return time.Time{}, err
	}
	var index uint64
	err = server.send(ctx, http.MethodGet, path, nil, func(r response) error {
		index = r.index
		return nil
	})
	if err != nil {
		return time.Time{}, err
	}
	agents := make([]int, f.started)
	for i := range agents {
		agents[i] = i
	}
	return f.keys[k].await(ctx, agents, index)
}

func (f *keyFleet) changeAll(ctx context.Context) error {
	return each(ctx, len(f.keys), 1, func(ctx context.Context, k int) error {
		_, err := f.change(ctx, k)
		return err
	})
}

func (f *keyFleet) stop() {
	f.cancel()
	for _, agent := range f.agents {
		if agent != nil {
			f.running.Go(agent.Close) // together, because the others would compete with each one for the CPUs
		}
	}
	f.running.Wait()
	clear(f.agents)
	f.started = 0
}
