// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// snapshots saves snapshots, and in some histories restores one.
type snapshots struct {
	e       *epoch
	durable *epoch // the epoch that a restore interrupts
	markers []*keys
	locks   *locks
}

// restoreTimeout outlasts a fault, so that an abandoned restore does not continue alongside the next attempt.
const restoreTimeout = 2 * time.Minute

func newSnapshots(e, durable *epoch) *snapshots {
	w := &snapshots{e: e, durable: durable, locks: newLocks(e)}
	for _, partition := range e.cfg.Partitions {
		w.markers = append(w.markers, &keys{e: e, partition: partition, prefix: e.prefix + "snapshot/"})
	}
	return w
}

func (w *snapshots) run() {
	e := w.e
	restoreAt := never
	if e.restores {
		restoreAt = e.now() + time.Duration(e.rnd.Float64()*0.7*float64(e.cfg.Duration))
	}
	for e.awaitNode() && e.sleep(e.cfg.Duration/8) && w.mark("saved/") {
		archive, err := w.save()
		if err == nil && e.now() > restoreAt && e.think(10) && w.mark("discarded/") {
			restoreAt = never
			w.restore(archive)
		}
	}
}

// mark writes a new key in every partition. It returns false if the client must stop.
func (w *snapshots) mark(dir string) bool {
	for _, k := range w.markers {
		if !w.e.retry(func() error { return k.put(k.prefix + dir + w.e.unique()).err }) {
			return false
		}
	}
	return true
}

func (w *snapshots) save() (archive []byte, err error) {
	o := w.e.send("snapshot save", w.e.anyNode(), func(ctx context.Context, c *api.Client) error {
		body, _, err := c.Snapshot(ctx, api.Read{})
		if err != nil {
			return err
		}
		defer body.Close()
		archive, err = io.ReadAll(body)
		return err
	}, notMember, snapshotBusy)
	if o.err != nil {
		return nil, o.err
	}
	info, err := api.CheckSnapshot(bytes.NewReader(archive))
	if err == nil && info.Keys < int64(len(w.markers)) {
		err = fmt.Errorf("it has only %d keys", info.Keys)
	}
	if err != nil {
		w.e.fail("a saved snapshot is incomplete", fmt.Sprint(o, err))
	}
	return archive, err
}

// restore repeats the restore until it is acknowledged, which supersedes attempts with an unknown outcome.
func (w *snapshots) restore(archive []byte) {
	e := w.e
	held := w.locks.acquire(byRestore, 15*time.Second) // the lock is held by a session that is not in the snapshot
	if held != nil {
		held.validUntil = e.now()
	}
	w.durable.interrupt()
	restored := e.retry(func() error {
		o := e.sendWithin(restoreTimeout, "snapshot restore", e.anyNode(), func(ctx context.Context, c *api.Client) error {
			return c.RestoreSnapshot(ctx, bytes.NewReader(archive), int64(len(archive)), api.Restore{})
		}, append([]allowedError{snapshotBusy, partialRestore}, restoreDisplaced...)...)
		e.cfg.Note("snapshot restore %v", o)
		if partialRestore.matches(o.err) {
			o.outcome = unknown // regardless of the cause that the error names
		}
		for _, k := range w.markers {
			k.removes.add(setWrite{o, k.prefix + "discarded/"})
		}
		return o.err
	})
	if !restored {
		return
	}
	w.durable = e.startDurable(e)
	for _, k := range w.markers {
		k.list(e.anyNode(), k.prefix, api.Default)
	}
	if held != nil && e.retry(w.locks.createContenders) {
		held.invalidated = true
		w.locks.await(held)
	}
}

func (w *snapshots) verify() {
	w.locks.verify()
	for _, k := range w.markers {
		k.verify()
	}
}

func (w *snapshots) check() error {
	err := w.locks.check()
	for _, k := range w.markers {
		err = errors.Join(err, k.check())
	}
	return err
}
