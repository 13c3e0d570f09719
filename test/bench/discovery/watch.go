// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/targets"
)

// A fanOut is a watch of all watchers on the same data.
type fanOut struct {
	at     []*node
	path   string // ends in ? or &
	parse  parser
	tokens []string // one per watcher, or nil
	// change applies a numbered change. Change 0 restores the initial state.
	change func(ctx context.Context, c caller, number int) error
}

func (s service) fanOut(at []*node, parameters string) fanOut {
	return fanOut{at: at, path: s.path() + "?" + parameters, parse: s.changes(), change: func(ctx context.Context, c caller, number int) error {
		return c.updateCheck(ctx, s.change(number))
	}}
}

func watchLarge(ctx context.Context, t *trial) error {
	return t.runFanOut(ctx, t.size.large().fanOut(t.clients, ""))
}

func watchAtServers(ctx context.Context, t *trial) error {
	return t.runFanOut(ctx, t.size.medium().fanOut(t.servers, ""))
}

func watchAtClients(ctx context.Context, t *trial) error {
	return t.runFanOut(ctx, t.size.medium().fanOut(t.clients, ""))
}

func watchCached(ctx context.Context, t *trial) error {
	return t.runFanOut(ctx, t.size.medium().fanOut(t.clients, "cached&"))
}

func watchWithTokens(ctx context.Context, t *trial) error {
	if err := t.createWatcherTokens(ctx); err != nil {
		return err
	}
	f := t.size.medium().fanOut(t.clients, "")
	f.tokens = t.watcherTokens
	return t.runFanOut(ctx, f)
}

// watchPrefix watches keys, the first of which holds the number of the last change.
func watchPrefix(ctx context.Context, t *trial) error {
	const prefix = "app/config/"
	first := keyName(prefix, 0)
	f := fanOut{at: t.clients, path: "/v1/kv/" + prefix + "?recurse&"}
	f.change = func(ctx context.Context, c caller, number int) error {
		return c.write(ctx, "/v1/kv/"+first, []byte(strconv.Itoa(number)))
	}
	f.parse = newParser(func(pairs []api.KVPair) (int, error) {
		if len(pairs) != t.size.PrefixKeys {
			return 0, wrongf("%d keys instead of %d", len(pairs), t.size.PrefixKeys)
		}
		for _, p := range pairs[1:] {
			if err := verifyPair(p, p.Key); err != nil {
				return 0, err
			}
		}
		number, err := strconv.Atoi(string(pairs[0].Value))
		if err != nil || pairs[0].Key != first {
			return 0, wrongf("the first key is %s, with the value %q", pairs[0].Key, pairs[0].Value)
		}
		return number, nil
	})
	if err := t.putKeys(ctx, prefix, t.size.PrefixKeys); err != nil {
		return err
	}
	if err := t.reset(ctx, f); err != nil {
		return err
	}
	return t.runFanOut(ctx, f)
}

// reset restores the initial state. That also ends the queries that Consul's servers keep for watchers that have left.
func (t *trial) reset(ctx context.Context, f fanOut) error {
	err := t.await(ctx, "a write", func(ctx context.Context) error { return f.change(ctx, t.app(t.servers[0]), 0) })
	if err == nil {
		_, err = t.replicate(ctx)
	}
	return errors.Join(err, t.settle(ctx, t.limit))
}

func (t *trial) runFanOut(ctx context.Context, f fanOut) (err error) {
	ws, err := t.watch(ctx, func(i int) *watcher {
		w := &watcher{caller: t.app(f.at[i%len(f.at)]), path: f.path, parse: f.parse}
		if f.tokens != nil {
			w.token = f.tokens[i]
		}
		return w
	})
	if err != nil {
		return err
	}
	defer func() {
		ws.stop()
		err = errors.Join(err, t.reset(ctx, f))
	}()
	number := 0
	return t.repeat(ctx, func() error {
		return t.propagate(ctx, f.at, func(ctx context.Context, c caller) (time.Time, error) {
			number++
			if err := f.change(ctx, c, number); err != nil {
				return time.Time{}, err
			}
			return ws.await(ctx, func(int) int { return number })
		})
	})
}

// propagate is one run of a watch: it calls change for -duration, and at least once. change returns when the last
// watcher received it, or the zero time if the write failed. The watchers are at the given nodes, or
// else simulated.
func (t *trial) propagate(ctx context.Context, at []*node, change func(context.Context, caller) (time.Time, error)) error {
	for _, n := range t.servers {
		if err := n.ResetPeak(); err != nil {
			return err
		}
	}
	var took []float64
	w, err := t.observe(ctx, func() error {
		for end := time.Now().Add(t.duration); len(took) == 0 || time.Now().Before(end); {
			start := time.Now()
			changing, cancel := context.WithTimeout(ctx, 2*t.timeout)
			last, err := change(changing, t.app(t.servers[0]))
			if cancel(); !last.IsZero() {
				took = append(took, milliseconds(last.Sub(start)))
			}
			// The cost of a change includes that of the watchers' next requests.
			if err = errors.Join(err, t.settle(ctx, 10*t.duration)); err != nil {
				return err
			}
		}
		return nil
	})
	if len(took) == 0 {
		return err
	}
	changes, servers := float64(len(took)), w.net(t.servers...)
	t.record(lastWatcher, targets.Median(took))
	t.record(serverCPU, servers.cpu/changes)
	if at != nil && !at[0].server {
		t.record(allCPU, w.net(t.nodes()...).cpu/changes)
	}
	if at == nil || !at[0].server {
		t.record(serverBytes, servers.written/changes/1e3)
	}
	_, peak := memory(t.servers...)
	t.record(serverPeak, peak)
	return err
}

// watchOthers changes a service while each watcher waits for another one.
func watchOthers(ctx context.Context, t *trial) error {
	ws, err := t.watch(ctx, func(i int) *watcher {
		s := t.size.small(i)
		return &watcher{caller: t.app(t.clients[i%len(t.clients)]), path: s.path() + "?", parse: s.instances(anyNode)}
	})
	if err != nil {
		return err
	}
	defer ws.stop()
	changed, number := t.size.service(0, criticalSlot), 0
	return t.repeat(ctx, func() error {
		end := t.meter()
		if err := sleep(ctx, 2*t.duration); err != nil {
			return err
		}
		idle, sockets := end(), 0
		for _, n := range t.servers {
			sockets += n.Sockets()
		}
		t.record(figure{"CPU of the waiting client nodes", perSecondCPU}, idle.spent.sum(t.clients).cpu/idle.length.Seconds())
		t.record(figure{"sockets at the servers", count}, float64(sockets))

		before, responses := number, ws.responses.Load()
		w, err := t.observe(ctx, func() error {
			ctx, cancel := context.WithTimeout(ctx, t.duration+t.timeout)
			defer cancel()
			// An even number of changes leaves the check passing.
			for end := time.Now().Add(t.duration); number == before || number%2 == 1 || time.Now().Before(end); {
				number++
				if err := t.app(t.servers[0]).updateCheck(ctx, changed.change(number)); err != nil {
					return err
				}
			}
			return nil
		})
		if err == nil {
			t.record(serverCPU, w.net(t.servers...).cpu/float64(number-before))
			t.record(wokenWatchers, float64(ws.responses.Load()-responses))
		}
		return err
	})
}

// failNodes makes node checks critical, with one write per node, as a leader does when gossip reports failures.
func (b *testbed) failNodes(ctx context.Context, nodes []int) error {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	err := each(ctx, len(nodes), writers, func(ctx context.Context, i int) error {
		return b.app(b.servers[i%serverCount]).updateCheck(ctx, nodeCheckOf(nodes[i*stride%len(nodes)], true))
	})
	if err != nil {
		return fmt.Errorf("failing %d nodes: %w", len(nodes), err)
	}
	return nil
}

// healNodes undoes failNodes, and returns when all servers have applied that.
func (b *testbed) healNodes(ctx context.Context, nodes []int) error {
	err := b.transact(ctx, len(nodes), func(i int) []object { return []object{setCheck(nodeCheckOf(nodes[i], false))} })
	if err == nil {
		_, err = b.replicate(ctx)
	}
	return err
}

// massFailure fails 30 % of the catalog's nodes. Every tenth watcher watches the large service, and each of the others a
// small one.
func massFailure(ctx context.Context, t *trial) error {
	var failing []int
	for node := range t.size.Nodes {
		if fails(node) {
			failing = append(failing, node)
		}
	}
	large, want := t.size.large().failures(), make([]int, t.size.Watchers)
	ws, err := t.watch(ctx, func(i int) *watcher {
		s, parse := t.size.large(), large
		if i%10 != 0 {
			s = t.size.small(i)
			parse = s.failures()
		}
		for node := s.first; s.has(node); node++ {
			if fails(node) {
				want[i]++
			}
		}
		return &watcher{caller: t.app(t.clients[i/10%len(t.clients)]), path: s.path() + "?", parse: parse}
	})
	if err != nil {
		return err
	}
	defer ws.stop()
	return t.repeat(ctx, func() error {
		var took time.Duration
		w, err := t.observe(ctx, func() error {
			start := time.Now()
			if err := t.failNodes(ctx, failing); err != nil {
				return err
			}
			last, err := ws.await(ctx, func(i int) int { return want[i] })
			took = last.Sub(start)
			return errors.Join(err, t.settle(ctx, 10*t.duration))
		})
		if took > 0 {
			t.record(lastWatcher, milliseconds(took))
			t.record(figure{"CPU of the servers", millis}, w.net(t.servers...).cpu)
			t.record(figure{"CPU of all nodes", millis}, w.net(t.nodes()...).cpu)
		}
		if err == nil {
			err = t.healNodes(ctx, failing)
		}
		if err != nil {
			return err
		}
		_, err = ws.await(ctx, func(int) int { return 0 })
		return errors.Join(err, t.settle(ctx, t.limit))
	})
}
