// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

const dataPrefix = "app/data/"

func keyWorkloads(s size) []workload {
	return []workload{
		{name: "keys/load", title: fmt.Sprintf("%d keys of 100 bytes are written in transactions, once", s.Keys), measure: measureLoadKeys},
		{name: "keys/put", title: "puts at all servers", measure: withKeys(accessKeys(putKey))},
		{name: "keys/get", title: "gets at all servers", measure: withKeys(accessKeys(getKey("")))},
		{name: "keys/stale-get", title: "stale gets at all servers", measure: withKeys(accessKeys(getKey("?stale")))},
		{name: "keys/visible", title: "a write reaches a stale watch at a follower", measure: withKeys(visibleAtFollower), targets: goals{visibleAfter: better(1)}},
		{name: "keys/failover", title: "the leader is killed", measure: withKeys(replaceLeader), targets: goals{firstWrite: better(1)}},
		{name: "keys/restart", title: "a follower is killed and restarts", measure: withKeys(restart(false)), noProfile: true},
		{name: "keys/empty-follower", title: "a follower is killed and restarts without its data", measure: withKeys(restart(true)), noProfile: true},
	}
}

func keyName(prefix string, i int) string { return fmt.Sprintf("%s%03d/%07d", prefix, i%997, i) }

// valueOf returns the 100 bytes that a key holds.
func valueOf(key string) []byte { return bytes.Repeat([]byte(key), 100/len(key)+1)[:100] }

func verifyPair(p api.KVPair, key string) error {
	if p.Key != key || key == "" || !bytes.Equal(p.Value, valueOf(key)) {
		return wrongf("got key %q with the value %q for key %q", p.Key, p.Value, key)
	}
	return nil
}

func (b *testbed) putKeys(ctx context.Context, prefix string, n int) error {
	return b.transact(ctx, n, func(i int) []object {
		key := keyName(prefix, i)
		return []object{{"KV": object{"Verb": "set", "Key": key, "Value": valueOf(key)}}}
	})
}

func (b *testbed) loadKeys(ctx context.Context) error {
	b.logf("%s: writing %d keys", b.system.Name(), b.size.Keys)
	err := b.putKeys(ctx, dataPrefix, b.size.Keys)
	if b.hasKeys = err == nil; b.hasKeys {
		_, err = b.replicate(ctx)
	}
	return err
}

func withKeys(measure measurement) measurement {
	return func(ctx context.Context, t *trial) error {
		if !t.hasKeys {
			if err := t.loadKeys(ctx); err != nil {
				return err
			}
			if err := t.rest(ctx); err != nil {
				return err
			}
		}
		return measure(ctx, t)
	}
}

func measureLoadKeys(ctx context.Context, t *trial) error {
	return t.countElections(ctx, func() error {
		w, err := t.observe(ctx, func() error { return t.loadKeys(ctx) })
		if err != nil {
			return err
		}
		resident, _ := memory(t.servers...)
		t.record(figure{"CPU per 1,000 keys", millis}, 1000*w.net(t.servers...).cpu/float64(t.size.Keys))
		t.record(figure{"resident memory of a server", megabytes}, resident)
		return t.rest(ctx)
	})
}

// An access reads or writes a key.
type access func(ctx context.Context, c caller, key string) error

// putKey changes the flags, because reads verify the value, and both systems skip a write that changes nothing.
func putKey(ctx context.Context, c caller, key string) error {
	return c.write(ctx, fmt.Sprintf("/v1/kv/%s?flags=%d", key, time.Now().UnixNano()), valueOf(key))
}

func getKey(parameters string) access {
	return func(ctx context.Context, c caller, key string) error {
		var pairs [1]api.KVPair
		if err := c.get(ctx, "/v1/kv/"+key+parameters, &pairs); err != nil {
			return err
		}
		return verifyPair(pairs[0], key)
	}
}

func accessKeys(do access) measurement {
	return func(ctx context.Context, t *trial) error {
		return t.runLoad(ctx, load{clients: writers, payers: t.servers, throughput: true, request: func(ctx context.Context, client, i int) error {
			return do(ctx, t.app(t.servers[client%serverCount]), keyName(dataPrefix, i*stride%t.size.Keys))
		}})
	}
}

// restart measures the time from the start of a killed follower until it serves all keys. No operator helps it.
func restart(empty bool) measurement {
	return func(ctx context.Context, t *trial) error {
		_, follower, err := t.roles(ctx)
		if err != nil {
			return err
		}
		return t.repeat(ctx, func() error {
			if err := t.awaitVoters(ctx); err != nil { // the non-voter of an earlier run would be replaced sooner
				return err
			}
			index, err := t.replicate(ctx)
			if err != nil {
				return err
			}
			_, err = t.observe(ctx, func() error {
				if follower.Kill(); empty {
					if err := os.RemoveAll(follower.identity().DataDir()); err != nil {
						return err
					}
				}
				return t.rejoin(ctx, follower, index)
			})
			return err
		})
	}
}

// awaitVoters waits until all servers vote.
func (t *trial) awaitVoters(ctx context.Context) error {
	return t.await(ctx, "all servers to vote", func(ctx context.Context) error {
		var config struct{ Servers []struct{ Voter bool } }
		if err := t.root(t.servers[0]).get(ctx, "/v1/operator/raft/configuration", &config); err != nil {
			return err
		}
		voters := 0
		for _, s := range config.Servers {
			if s.Voter {
				voters++
			}
		}
		if voters != serverCount {
			return fmt.Errorf("%d of %d servers vote", voters, serverCount)
		}
		return nil
	})
}

func (t *trial) rejoin(ctx context.Context, follower *node, index uint64) error {
	start := time.Now()
	if err := t.launch(follower); err != nil {
		return err
	}
	err := t.await(ctx, "the follower", func(ctx context.Context) error {
		if err := t.system.ready(ctx, t.root(follower), index); err != nil {
			return err
		}
		return getKey("?stale")(ctx, t.app(follower), keyName(dataPrefix, t.size.Keys-1))
	})
	if err != nil {
		return err
	}
	t.record(figure{"time until it is ready", millis}, milliseconds(time.Since(start)))
	_, peak := memory(follower)
	t.record(figure{"its CPU", millis}, t.totals()[follower].cpu)
	t.record(figure{"its peak memory", megabytes}, peak)
	return nil
}
