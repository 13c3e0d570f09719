// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/targets"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

var visibleAfter = figure{"median time until it is visible", millis}

// visibleWrites is the number of writes in one run of visibleAtFollower.
const visibleWrites = 25

// visibleAtFollower measures the time from the start of a write at the leader until a stale watch at a follower returns it.
// The writes are far enough apart that none reports the commit of the previous one.
func visibleAtFollower(ctx context.Context, t *trial) error {
	leader, follower, err := t.roles(ctx)
	if err != nil {
		return err
	}
	key := keyName(dataPrefix, 0)
	watcher := realAgent{caller: t.app(follower), stale: true}
	var index uint64
	err = watcher.send(ctx, http.MethodGet, "/v1/kv/"+key, nil, func(r response) error {
		index = r.index
		return nil
	})
	if err != nil {
		return err
	}
	return t.repeat(ctx, func() error {
		var delays []float64
		for range visibleWrites {
			var written, seen time.Time
			group, ctx := errgroup.WithContext(ctx)
			group.Go(func() (err error) {
				index, err = watcher.Watch(ctx, key, index)
				seen = time.Now()
				return err
			})
			group.Go(func() error {
				err := sleep(ctx, t.duration/2)
				written = time.Now()
				return errors.Join(err, putKey(ctx, t.app(leader), key))
			})
			if err := group.Wait(); err != nil {
				return err
			}
			delays = append(delays, milliseconds(seen.Sub(written)))
		}
		t.record(visibleAfter, targets.Median(delays))
		return nil
	})
}

// replaceLeader measures the time from the kill of an idle leader until a follower accepts a write.
func replaceLeader(ctx context.Context, t *trial) error {
	for range t.runs {
		if err := errors.Join(t.awaitVoters(ctx), sleep(ctx, 20*t.duration)); err != nil { // a server that has just started delays its vote
			return err
		}
		leader, follower, err := t.roles(ctx)
		if err != nil {
			return err
		}
		leader.Kill()
		start := time.Now()
		_, err = wait.Poll(ctx, 10*time.Millisecond, t.timeout, func(ctx context.Context) error {
			return putKey(ctx, t.app(follower), keyName(dataPrefix, 0))
		})
		if err != nil {
			return err
		}
		t.record(firstWrite, milliseconds(time.Since(start)))
		if err := t.launch(leader); err != nil {
			return err
		}
		if _, err := t.replicate(ctx); err != nil {
			return err
		}
	}
	return nil
}
