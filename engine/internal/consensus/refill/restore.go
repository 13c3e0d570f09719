// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package refill

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/damage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftlog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/boltstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/walstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

var (
	// ErrDisabled means that storage.auto_repair forbids the repair.
	ErrDisabled = errors.New("automatic repairs are disabled")

	errOtherFile = errors.New("no other server has a copy of this file")
	errStopped   = errors.New("the log accepts no more entries")
)

const (
	// stragglerWait is how long a repair that could start waits for the remaining servers, one of which may be the leader.
	stragglerWait = 250 * time.Millisecond
	// batchBytes bounds the entries that are held in memory.
	batchBytes = 4 << 20
	// emptyLogBytes is the space that a rewritten log needs apart from its entries.
	emptyLogBytes = 4 << 20
)

// A Result describes a completed repair.
type Result struct {
	Sources  []string // the nodes that supplied something
	Entries  uint64   // how many were fetched
	Snapshot uint64   // the index of the snapshot that was fetched, or 0
	Bytes    int64    // of both
	Evidence damage.Evidence
}

// Restore makes one attempt to repair the partition, whose start failed because of cause. autoRepair is the server's cached
// setting. After an error or a crash, the partition has everything that it had before, and Restore may be called again.
func (p *Partition) Restore(ctx context.Context, cause *vfs.CorruptError, autoRepair bool) (Result, error) {
	inLog := p.contains(walstore.DirName, cause.Path) || p.contains(boltstore.FileName, cause.Path)
	switch {
	case !inLog && !p.contains(raftlog.SnapshotDir, cause.Path):
		return Result{}, errOtherFile
	case p.unfit != nil:
		return Result{}, p.unfit
	case inLog:
		p.noteDamaged(cause.Path)
	}
	if err := damage.CheckRecurring(p.place.StorePath); err != nil {
		return Result{}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r := restore{Partition: p}
	if err := r.prepare(ctx, autoRepair); err != nil {
		return Result{}, err
	}
	if !inLog && len(r.result.Sources) == 0 && !p.imported { // the repair would change nothing, at every start
		return Result{}, errOtherFile
	}
	if err := p.opts.MakeRoom(r.need()); err != nil {
		return Result{}, err
	}
	err := r.execute()
	return r.result, err
}

// contains reports whether path is the file or directory with a name in the partition's directory, or lies below it.
func (p *Partition) contains(name, path string) bool {
	const separator = string(filepath.Separator)
	return strings.HasPrefix(path+separator, filepath.Join(p.place.Dir, name)+separator)
}

// A restore is one attempt.
type restore struct {
	*Partition
	peers     []*peer
	plan      *plan
	result    Result
	keptAlive time.Time
}

// prepare collects the inventories of the other servers, and plans the repair.
func (r *restore) prepare(ctx context.Context, autoRepair bool) error {
	own := r.remains
	own.Snapshots = r.snapshots.Intact() // an earlier attempt may have fetched one
	inventories, failures := r.collect(ctx, own)
	if disabled(!autoRepair, inventories) {
		return ErrDisabled
	}
	var err error
	r.plan, err = makePlan(own, inventories)
	if err != nil && len(failures) > 0 {
		return fmt.Errorf("%w (%s)", err, strings.Join(failures, "; "))
	}
	if err != nil {
		return err
	}
	for i, peer := range r.peers {
		if r.plan.uses(i) {
			r.result.Sources = append(r.result.Sources, peer.name)
		} else {
			peer.close() // a server that has repaired itself starts only when its connections have ended
		}
	}
	return nil
}

// collect connects to all other servers concurrently. Its goroutines and connections end when ctx is done.
func (r *restore) collect(ctx context.Context, own remains) (inventories []*inventory, failures []string) {
	type reply struct {
		peer *peer
		err  error
	}
	replies := make(chan reply, len(r.opts.Servers)) // one per goroutine; never closed
	asked := 0
	for _, s := range r.opts.Servers {
		if s.Name == r.place.Identity.Node {
			continue
		}
		asked++
		go func() {
			peer, err := connect(ctx, r.opts.Endpoint, s, own.base(), r.opts.Progress)
			replies <- reply{peer, err}
		}()
	}
	var enough <-chan time.Time
	for range asked {
		if _, err := makePlan(own, inventories); err == nil {
			enough = time.After(stragglerWait)
		}
		select {
		case <-enough:
			return inventories, failures
		case got := <-replies:
			if got.err != nil {
				failures = append(failures, got.err.Error())
				continue
			}
			r.peers = append(r.peers, got.peer)
			inventories = append(inventories, got.peer.inventory)
		}
	}
	return inventories, failures
}

// rewrites reports whether the log must be replaced, which it need not if only a snapshot is missing.
func (r *restore) rewrites() bool {
	return len(r.damaged) > 0 || slices.ContainsFunc(r.plan.pieces, func(c piece) bool { return c.source != local })
}

// need returns how many bytes the repair writes.
func (r *restore) need() (bytes int64) {
	if r.rewrites() {
		for _, c := range r.plan.pieces {
			bytes += c.Bytes
		}
		if backend, _, _ := logstore.Detect(r.place.Dir); backend == logstore.BoltDB { // Open has reported an error
			bytes *= 2 // the pages of a B+tree may be half empty
		}
		bytes += emptyLogBytes
	}
	if r.plan.snapshot != nil {
		bytes += r.plan.snapshot.Size
	}
	return bytes
}

// keepAlive tells the suppliers that are waiting for their turn that the repair makes progress with another source.
func (r *restore) keepAlive(source int) {
	if time.Since(r.keptAlive) < idleTimeout/10 {
		return
	}
	r.keptAlive = time.Now()
	r.opts.Progress()
	for i, peer := range r.peers {
		if i != source && r.plan.uses(i) {
			_ = peer.send(request{KeepAlive: true}) // its next request reports a broken connection
		}
	}
}

// execute adds the snapshot before it replaces the log, which may omit what that snapshot covers.
func (r *restore) execute() error {
	r.result.Evidence = damage.EvidenceOf(r.place.StorePath, r.place.Partition, time.Now())
	if r.plan.snapshot != nil {
		if err := r.fetchSnapshot(*r.plan.snapshot, r.plan.snapshotSource); err != nil {
			return fmt.Errorf("fetching a snapshot: %w", err)
		}
	}
	if r.rewrites() {
		if err := r.rewriteLog(); err != nil {
			return err
		}
	}
	created := vfs.OS{}.MkdirAll(string(r.result.Evidence)) // it records the repair, even of a snapshot that has vanished
	if err := errors.Join(created, r.snapshots.Retire(r.result.Evidence.Move)); err != nil {
		r.opts.Logger.Warn("could not move a corrupt snapshot: the running server retries", "error", err)
	}
	return nil
}

func (r *restore) fetchSnapshot(meta raft.SnapshotMeta, source int) error {
	err := r.snapshots.Import(meta, func(w io.Writer) error {
		return r.peers[source].snapshot(meta, func(part []byte) error {
			r.keepAlive(source)
			_, err := w.Write(part)
			return err
		})
	})
	if err != nil {
		return err
	}
	r.imported = true
	r.result.Snapshot = meta.Index
	r.result.Bytes += meta.Size
	return nil
}

func (r *restore) rewriteLog() error {
	var unavailable error
	err := r.log.primary.Rewrite(r.batches(&unavailable))
	if unavailable != nil {
		return fmt.Errorf("copying the log: %w", unavailable)
	}
	if err != nil {
		r.unfit = fmt.Errorf("writing the repaired log: %w", err) // the files may no longer be those that were surveyed
	}
	return r.unfit
}

// batches yields the repaired log, and then keeps the evidence, so that a failed transfer leaves none. It also stores the
// error that it yields in failed.
func (r *restore) batches(failed *error) iter.Seq2[[]*raft.Log, error] {
	return func(yield func([]*raft.Log, error) bool) {
		var batch []*raft.Log
		var size int64
		err := r.eachEntry(func(e *raft.Log) error {
			if size >= batchBytes {
				if !yield(batch, nil) {
					return errStopped
				}
				batch = nil
				size = 0
			}
			batch = append(batch, e)
			size += sizeOf(e)
			return nil
		})
		if errors.Is(err, errStopped) || (err == nil && !yield(batch, nil)) {
			return
		}
		if err != nil {
			*failed = err
			yield(nil, err)
			return
		}
		if err := r.keepEvidence(); err != nil {
			r.opts.Logger.Warn("could not keep a corrupt file as evidence", "error", err)
		}
	}
}

func (r *restore) eachEntry(visit func(*raft.Log) error) (err error) {
	for _, c := range r.plan.pieces {
		count := func(e *raft.Log) error {
			r.keepAlive(c.source)
			if c.source != local {
				r.result.Entries++
				r.result.Bytes += int64(len(e.Data))
			}
			return visit(e)
		}
		if c.source == local {
			err = readRun(r.log, c.run, count)
		} else {
			err = r.peers[c.source].entries(c.run, count)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// keepEvidence links the damaged files of the log, which are about to be replaced. A link needs neither space nor a
// readable file. A missing file leaves an empty directory, so that the repair still counts and shows in the status.
func (r *restore) keepEvidence() error {
	for _, path := range r.damaged {
		to, err := r.result.Evidence.PathFor(path)
		if err != nil {
			return err
		}
		if err := (vfs.OS{}).Link(path, to); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if err := (vfs.OS{}).SyncDir(filepath.Dir(to)); err != nil {
			return err
		}
	}
	return nil
}
