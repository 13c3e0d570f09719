// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// watch changes one resource while clients follow it with blocking queries.
type watch struct {
	e         *epoch
	name      string
	partition string
	ofKeys    bool
	recurses  bool
	change    request
	read      func(context.Context, *api.Client, api.Read) (version, error)
	polls     records[poll]
}

// version is a state of the resource with its X-Consul-Index.
type version struct {
	index uint64
	value string
}

// poll is a query that received a response.
type poll struct {
	op
	stale bool
	known version // what the client had; zero for a query that does not block
	got   version // valid if the query succeeded
	// missing means that the client had a missing key or prefix, which a node does not remember.
	missing bool
	// recurses means that the query lists a prefix.
	recurses bool
	// process identifies the server process whose state a stale query read. It is empty if that is not known.
	process string
	// maxSilence is how long the query may block after a change. Zero means no limit.
	maxSilence time.Duration
}

const (
	watchWait = time.Minute
	// maxSilence allows a server to detect the loss of its leader and to retry the read. A client node gets twice as
	// long, because it then tries other servers.
	maxSilence = 20 * time.Second
)

func newKeyWatch(e *epoch) *watch {
	w := &watch{e: e, name: e.prefix + "watched-key", partition: e.anyPartition(), ofKeys: true}
	w.change = func(ctx context.Context, c *api.Client) error { return w.changeKey(ctx, c, w.name) }
	w.read = func(ctx context.Context, c *api.Client, how api.Read) (version, error) {
		pair, meta, err := c.Get(ctx, w.name, how)
		return version{meta.Index, string(pair.Value)}, ignore(err, api.ErrNotFound)
	}
	return w
}

func newPrefixWatch(e *epoch) *watch {
	w := &watch{e: e, name: e.prefix + "watched-prefix/", partition: e.anyPartition(), ofKeys: true, recurses: true}
	w.change = func(ctx context.Context, c *api.Client) error {
		return w.changeKey(ctx, c, w.name+strconv.Itoa(e.rnd.IntN(3)))
	}
	w.read = func(ctx context.Context, c *api.Client, how api.Read) (version, error) {
		pairs, meta, err := c.List(ctx, w.name, how)
		v := version{index: meta.Index}
		for _, p := range pairs {
			v.value += string(p.Value)
		}
		return v, err
	}
	return w
}

func (w *watch) changeKey(ctx context.Context, c *api.Client, key string) error {
	how := api.Write{Partition: w.partition}
	switch w.e.rnd.IntN(8) {
	case 0:
		return c.Delete(ctx, key, how)
	case 1:
		return c.DeleteTree(ctx, w.name[:len(w.name)-1], how) // the tombstone is recorded for a prefix of the watched name
	default:
		return c.Put(ctx, key, []byte(w.e.unique()), how)
	}
}

func newServiceWatch(e *epoch) *watch {
	w := &watch{e: e, name: e.name + "-watched", partition: e.anyPartition()}
	w.change = func(ctx context.Context, c *api.Client) error {
		id := w.name + strconv.Itoa(e.rnd.IntN(2))
		if e.oneIn(3) {
			return c.Deregister(ctx, api.CatalogDeregistration{Node: e.name, ServiceID: id}, w.partition)
		}
		service := &api.NodeService{ID: id, Service: w.name, Tags: []string{e.unique()}}
		return c.Register(ctx, api.CatalogRegistration{Node: e.name, Address: externalAddress, Service: service}, w.partition)
	}
	w.read = func(ctx context.Context, c *api.Client, how api.Read) (version, error) {
		entries, meta, err := c.Service(ctx, w.name, false, how)
		v := version{index: meta.Index}
		for _, entry := range entries {
			v.value += fmt.Sprint(entry.Service.Tags)
		}
		return v, err
	}
	return w
}

func (w *watch) run() {
	e := w.e
	if !e.awaitNode() {
		return
	}
	watching, cancel := context.WithCancel(e.ctx)
	defer cancel()
	for _, consistency := range []api.Consistency{api.Default, api.Consistent, api.Stale} {
		e.spawn(func() { w.follow(watching, consistency) })
	}
	for e.think(12) {
		if to := e.anyNode(); e.send("watched write", to, w.change).err == nil {
			w.poll(watching, to, api.Consistent, version{})
		}
	}
}

func (w *watch) follow(ctx context.Context, consistency api.Consistency) {
	var known version
	for to := w.e.anyNode(); w.e.think(1); {
		p := w.poll(ctx, to, consistency, known)
		if p.err == nil {
			known = p.got
		}
		if p.err != nil || w.e.oneIn(5) {
			to = w.e.anyNode()
		}
	}
}

// poll sends one query, which is abandoned when the context watching is canceled.
func (w *watch) poll(watching context.Context, to *target, consistency api.Consistency, known version) poll {
	e, p := w.e, poll{stale: consistency == api.Stale, known: known, missing: w.ofKeys && known.value == "", recurses: w.recurses}
	before := e.eventsOf(to.Name)
	p.op = e.sendWithin(watchWait+requestTimeout, "watch", to, func(ctx context.Context, c *api.Client) (err error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(watching, cancel)()
		p.got, err = w.read(ctx, c, api.Read{Consistency: consistency, Partition: w.partition, Index: known.index, Wait: watchWait})
		return err
	})
	after := e.eventsOf(to.Name)
	if !to.Client && before.starts == after.starts {
		p.process = fmt.Sprint(to.Name, "/", after.starts)
	}
	if !p.stale && known.index > 0 && before.resumes == after.pauses && before.starts == after.starts {
		if p.maxSilence = maxSilence + e.cfg.Slack; to.Client {
			p.maxSilence += maxSilence
		}
	}
	if p.responded() {
		w.polls.add(p)
	}
	return p
}

func (w *watch) verify() {
	e := w.e
	if !e.registered.Load() {
		return
	}
	for _, to := range e.nodes() {
		e.eventually("the last value reaches every node", func() error {
			last := w.poll(e.ctx, to, api.Consistent, version{})
			if last.err != nil {
				return last.err
			}
			if p := w.poll(e.ctx, to, api.Stale, version{index: last.got.index - 1}); p.err != nil || p.got.value != last.got.value {
				return fmt.Errorf("%s is %v, but the watch %v returned %v", w.name, last.got, p.op, p.got)
			}
			return nil
		})
	}
}

func (w *watch) check() error {
	polls := w.polls.all()
	for _, seen := range polls {
		if seen.outcome != acknowledged {
			continue
		}
		for _, p := range polls {
			if problem := p.conflict(seen, polls); problem != "" {
				return fmt.Errorf("watch of %s: %s: the query %v (stale: %v) after %v returned %v, but %v returned %v",
					w.name, problem, p.op, p.stale, p.known, p.got, seen.op, seen.got)
			}
		}
	}
	return nil
}

// conflict describes how p contradicts a successful query. It returns "" if it does not.
func (p poll) conflict(seen poll, all []poll) string {
	if p.sleptThrough(seen, all) {
		return "silent after a change"
	}
	ordered := !p.stale && !seen.stale || p.stale && seen.stale && p.process != "" && p.process == seen.process
	switch {
	case p.outcome != acknowledged:
	case p.got.index == seen.got.index && p.got.value != seen.got.value:
		return "two values have the same index"
	case ordered && seen.precedes(p.op) && p.got.index < seen.got.index && !p.keptItsIndex(seen, all):
		return "the index decreased"
	}
	return ""
}

// keptItsIndex reports whether p has returned an unchanged list with its client's index, as the API promises. Some query
// must have seen that list at the index of seen or later, or else the response may be outdated.
func (p poll) keptItsIndex(seen poll, all []poll) bool {
	if !p.recurses || p.got != p.known {
		return false
	}
	return slices.ContainsFunc(all, func(other poll) bool {
		sameList := other.outcome == acknowledged && other.got.index >= seen.got.index && other.got.value == p.got.value
		return sameList && !p.precedesIndex(other.got.index, all)
	})
}

// precedesIndex reports whether a query that started after p had returned has still seen a lower index.
func (p poll) precedesIndex(index uint64, all []poll) bool {
	return slices.ContainsFunc(all, func(later poll) bool {
		current := later.outcome == acknowledged && !later.stale && later.got != later.known
		return current && p.precedes(later.op) && later.got.index < index
	})
}

// sleptThrough reports whether p has blocked for too long after a change that another query has seen. It need not return if the
// change was undone within that time, because its response may then be the one that its client already has.
func (p poll) sleptThrough(seen poll, all []poll) bool {
	changed := seen.got.index > p.known.index && seen.got.value != p.known.value
	due := max(p.call, seen.ret) + p.maxSilence
	if p.maxSilence == 0 || !changed || p.ret <= due {
		return false
	}
	if p.missing && seen.precedes(p.op) {
		return true
	}
	return !slices.ContainsFunc(all, func(later poll) bool {
		undone := later.got.index > seen.got.index && later.got.value == p.known.value
		return later.outcome == acknowledged && undone && later.ret <= due
	})
}
