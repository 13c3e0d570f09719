// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// A workload sends requests until its epoch is interrupted or the run stops. The other interfaces are optional.
type (
	workload interface{ run() }
	// A prober sends a few requests to a node that has just started, concurrently with run.
	prober interface{ probe(to *target) }
	// A verifier reads the final state.
	verifier interface{ verify() }
	// A checker returns the first violation in its records.
	checker interface{ check() error }
	// A cleaner deletes the data that deleteData does not cover. It sends its requests in the epoch that is passed as live.
	cleaner interface{ cleanup(live *epoch) }
)

// epoch is a period in which nothing invalidates the guarantees that its workloads check.
type epoch struct {
	*Run
	ctx       context.Context
	interrupt context.CancelFunc
	prefix    string // of its keys
	// name is the name of the epoch's external catalog node. Sessions belong to this node, so membership changes do not
	// affect them.
	name string
	// registered means that the node exists in all partitions.
	registered atomic.Bool
	workloads  []workload
}

func (r *Run) newEpoch(parent context.Context) *epoch {
	id := r.unique()
	e := &epoch{Run: r, prefix: r.cfg.Prefix + id + "/", name: fmt.Sprintf("load-%d-%s", r.cfg.Seed, id)}
	e.ctx, e.interrupt = context.WithCancel(parent)
	return e
}

func (e *epoch) start(all []workload) {
	e.workloads = all
	e.mu.Lock()
	e.mu.epochs = append(e.mu.epochs, e)
	e.mu.Unlock()
	e.spawn(func() { e.retry(e.registerNode) })
	for _, w := range all {
		e.spawn(w.run)
	}
}

func implementing[T any](e *epoch) (all []T) {
	for _, w := range e.workloads {
		if t, ok := w.(T); ok {
			all = append(all, t)
		}
	}
	return all
}

// externalAddress is reserved for documentation. Nothing connects to it.
const externalAddress = "192.0.2.1"

func (e *epoch) registerNode() error {
	for _, partition := range e.cfg.Partitions {
		o := e.send("catalog register", e.anyNode(), func(ctx context.Context, c *api.Client) error {
			return c.Register(ctx, api.CatalogRegistration{Node: e.name, Address: externalAddress}, partition)
		})
		if o.err != nil {
			return o.err
		}
	}
	e.registered.Store(true)
	return nil
}

// awaitNode waits for registerNode. It returns false if the client must stop.
func (e *epoch) awaitNode() bool {
	for !e.registered.Load() {
		if !e.sleep(retryInterval) {
			return false
		}
	}
	return true
}

// deleteData deletes the keys and the catalog node, with its services and sessions.
func (e *epoch) deleteData(live *epoch) {
	for _, partition := range e.cfg.Partitions {
		live.mustSend("cleanup", func(ctx context.Context, c *api.Client) error {
			if err := c.DeleteTree(ctx, e.prefix, api.Write{Partition: partition}); err != nil || !e.registered.Load() {
				return err
			}
			return c.Deregister(ctx, api.CatalogDeregistration{Node: e.name}, partition)
		})
	}
}

// createSession creates a session, by default on the epoch's node and without health checks. The ID is empty after an error.
func (e *epoch) createSession(to *target, s api.SessionOptions, also ...allowedError) (id string, o op) {
	if s.Node == "" {
		s.Node = e.name
	}
	if s.NodeChecks == nil {
		s.NodeChecks = []string{}
	}
	o = e.send("session create", to, func(ctx context.Context, c *api.Client) (err error) {
		id, err = c.SessionCreate(ctx, s)
		return err
	}, also...)
	return id, o
}

// sleep returns false if the client must stop.
func (e *epoch) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-e.stop:
	case <-e.ctx.Done():
	}
	return false
}

// think sleeps for a random time with a mean of factor times Config.Think.
func (e *epoch) think(factor float64) bool {
	return e.sleep(time.Duration(e.rnd.ExpFloat64() * factor * float64(e.cfg.Think)))
}

const (
	retryInterval = 500 * time.Millisecond
	// convergenceTime covers the slowest processes of a healthy cluster: anti-entropy, and a TTL plus a lock delay.
	convergenceTime = 2 * time.Minute
)

// retry repeats try until it succeeds. It returns false if the client must stop.
func (e *epoch) retry(try func() error) bool {
	for try() != nil {
		if !e.sleep(retryInterval) {
			return false
		}
	}
	return true
}

// eventually repeats the function try, and reports a finding unless it succeeds in time. It is for use after the last fault.
func (e *epoch) eventually(what string, try func() error) {
	bound := convergenceTime + e.cfg.Slack
	if err := wait.Retry(retryInterval, bound, try); err != nil {
		e.fail(what, fmt.Errorf("not within %v: %w", bound, err))
	}
}

// mustSend is like eventually, for one request that is sent to any node.
func (e *epoch) mustSend(what string, do request) {
	e.eventually(what, func() error { return e.send(what, e.anyNode(), do).err })
}

func (e *epoch) anyConsistency() api.Consistency {
	return pick(e.rnd, api.Default, api.Default, api.Consistent, api.Stale)
}
