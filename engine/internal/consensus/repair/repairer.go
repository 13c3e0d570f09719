// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/damage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/membership"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftlog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/replica"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

const (
	// checkInterval is how often the repairer checks whether a scrub or another attempt is due.
	checkInterval = time.Second
	// maxRetry limits the backoff between attempts to repair.
	maxRetry = 30 * time.Second
	// barrierTimeout is how long a repair waits for a new entry.
	barrierTimeout = 5 * time.Second
	// listInterval is how often the evidence files are listed, so that the status notices when an operator deletes
	// them.
	listInterval = time.Minute
)

// Options configure a Repairer.
type Options struct {
	Findings  *damage.Registry
	Snapshots *raftlog.Snapshots
	Members   *membership.Manager
	// Settings returns the cluster's active settings.
	Settings func() kv.Settings
	// OnRepaired is called for each corrupt file that has been replaced. It must not block.
	OnRepaired func(*vfs.CorruptError)
}

// A Repairer scrubs the files of a running partition, and repairs the corrupt ones.
//
// Its goroutine belongs to the replica. It starts one more for each scrub, which only reads and is not waited for.
type Repairer struct {
	r     *replica.Replica
	opts  Options
	log   hclog.Logger
	stats stats

	mu struct {
		sync.Mutex               // never held during I/O
		status     api.Integrity // without Damage
		sources    []string      // the disks on which the evidence was found
		next       string        // what an operator can do about the repair's state
	}
}

// New returns the repairer of a replica that has not started.
func New(r *replica.Replica, o Options) *Repairer {
	p := &Repairer{r: r, opts: o, log: r.Logger(), stats: newStats(r.Name())}
	p.listEvidence()
	r.Use(feature.Hooks{Run: p.run})
	r.Use(feature.Hooks{Run: p.expireEvidence})
	return p
}

// run returns when ctx is done.
func (p *Repairer) run(ctx context.Context) {
	tick := time.NewTimer(alignedtick.Until(checkInterval))
	defer tick.Stop()
	p.listEvidence() // the start may have added some
	scrubs := schedule{started: time.Now()}
	retry, retryAt, listedAt := checkInterval, time.Time{}, time.Now()
	for {
		select {
		case <-p.opts.Findings.Added():
			retry, retryAt = checkInterval, time.Time{}
		case <-tick.C:
			tick.Reset(alignedtick.Until(checkInterval))
		case <-ctx.Done():
			return
		}
		if p.r.Status().Err != nil || !p.diskHealthy() { // a quarantine keeps the files unchanged
			continue
		}
		if time.Since(listedAt) >= listInterval && len(p.Status().Evidence) > 0 {
			p.listEvidence()
			listedAt = time.Now()
		}
		if scrubs.due(time.Now(), scrubInterval(p.opts.Settings().Set)) && !errors.Is(p.scrub(ctx, scrubRate), errInterrupted) {
			scrubs.finished = time.Now()
		}
		if len(p.opts.Findings.All()) == 0 {
			retry, retryAt = checkInterval, time.Time{}
		} else if !time.Now().Before(retryAt) {
			if !p.step(ctx) {
				retryAt, retry = time.Now().Add(retry), min(2*retry, maxRetry)
			}
			p.listEvidence()
		}
	}
}

// diskHealthy reports whether the data disk can take the additional work of a scrub or a repair.
func (p *Repairer) diskHealthy() bool { return p.r.Condition().State != api.StoreStalled }

// step takes the next step of the repair, and reports whether it made progress.
func (p *Repairer) step(ctx context.Context) bool {
	log, findings := p.r.Log(), p.opts.Findings.All()
	if err := damage.CheckStore(log.Dir); err != nil {
		p.setState(api.RepairWaiting, err, "Mount its disk again. The server keeps serving from memory, so save a snapshot before you stop it")
		return false
	}
	if err := damage.CheckRecurring(log.StorePath); err != nil {
		p.setState(api.RepairWaiting, err, nextStep(err, log.StorePath))
		return false
	}
	plan := damage.Next(findings, log.Dir, autoRepair(p.opts.Settings().Set))
	err := p.keepEvidence(findings)
	switch plan.Action {
	case damage.Report:
		p.setState(api.RepairDisabled, errors.Join(membership.ErrRepairDisabled, err), nextStep(membership.ErrRepairDisabled, log.StorePath))
	case damage.FromMemory:
		if err == nil {
			p.setState(api.RepairFromMemory, nil, "")
			err = p.fromMemory(ctx, plan.Kinds, findings)
		}
		if err == nil {
			return !slices.Contains(plan.Kinds, damage.Identity) // repairs of the identity have no limit on their rounds, so they do not count as progress
		}
		if ctx.Err() == nil {
			p.setState(api.RepairFromMemory, err, "The server retries automatically")
		}
	case damage.Rejoin:
		if err := p.rejoin(ctx, plan.Cause); err != nil && ctx.Err() == nil {
			p.setState(api.RepairWaiting, err, "It keeps serving from memory, but may not start again. "+nextStep(err, log.StorePath))
		}
	case damage.None:
	}
	return false
}

// fromMemory replaces the files of some kinds, and verifies the result.
func (p *Repairer) fromMemory(ctx context.Context, kinds []damage.Kind, findings []damage.Finding) (err error) {
	var replaced []damage.Kind
	for _, kind := range kinds {
		if failed := p.replace(ctx, kind); failed != nil {
			err = errors.Join(err, failed)
		} else {
			replaced = append(replaced, kind)
		}
	}
	// A file that could not be replaced, as without a leader, may have become readable again.
	unreadable := slices.ContainsFunc(findings, func(f damage.Finding) bool { return errors.Is(f.Err, vfs.ErrUnreadable) })
	if len(replaced) == 0 && !unreadable {
		return err
	}
	if failed := p.scrub(ctx, verifyRate); failed != nil {
		return errors.Join(err, failed)
	}
	for _, kind := range replaced {
		p.opts.Findings.CountRound(findings, kind, p.r.Log().Dir)
	}
	return err
}

func (p *Repairer) replace(ctx context.Context, kind damage.Kind) error {
	switch kind {
	case damage.Snapshot:
		_, _ = p.advance(ctx) // raft often needs no new entry for a snapshot; if it does, Compact reports the error
		if err := p.r.Compact(false); err != nil {
			return fmt.Errorf("taking a snapshot: %w", err)
		}
		return p.retireSnapshots()
	case damage.Failover:
		return p.r.Log().RewriteMetadata(ctx)
	case damage.Lineage:
		return p.opts.Members.RewriteLineage()
	case damage.Identity:
		return store.Rewrite(p.r.Log().StorePath, currentIdentity(p.r.Log().Identity, p.r.Name(), p.r.ID(), p.r.State().Level(), p.opts.Settings()))
	default:
		return p.purgeLog(ctx)
	}
}

// purgeLog deletes all entries that the log has now, once a snapshot covers them.
func (p *Repairer) purgeLog(ctx context.Context) error {
	last, err := p.advance(ctx)
	if err != nil {
		return fmt.Errorf("waiting for the leader to append an entry: %w", err)
	}
	err = p.r.Compact(true)
	switch {
	case p.r.Raft().SnapshotPosition().Index > last:
		return nil // if the log was too corrupt to be compacted, the scrub shows that
	case err != nil:
		return fmt.Errorf("taking a snapshot: %w", err)
	}
	return fmt.Errorf("the new snapshot does not cover entry %d yet", last)
}

// advance waits until an entry after the current end of the log is applied, and returns that end. Raft takes no snapshot
// until it has applied an entry since its start, and the log always keeps its last entry.
func (p *Repairer) advance(ctx context.Context) (last uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	last = p.r.Raft().Load().LastIndex()
	if err := p.opts.Members.RequestBarrier(ctx); err != nil {
		return last, err
	}
	return last, p.r.Await(ctx, func() bool { return p.r.Raft().Applied() > last })
}

// currentIdentity returns the identity of a running server's store, given the one that it started with.
func currentIdentity(id store.Identity, partition, server string, level uint64, settings kv.Settings) store.Identity {
	id.Bootstrapped, id.New, id.Settings = []string{partition}, false, settings.Set
	id.Level = max(id.Level, level)
	id.AwaitSetup = id.AwaitSetup && settings.Index == 0
	if server != id.Node {
		id.ServerID = server
	}
	return id
}

// rejoin stops the node if the leader permits it to rejoin. Its next start sets the data aside.
func (p *Repairer) rejoin(ctx context.Context, cause damage.Finding) error {
	log := p.r.Log()
	// SetAside makes the same checks after the restart, but a refusal at that point would leave the server down.
	room := newRejoinSpace(log.StorePath, log.Dir, &lineage.Record{ID: p.opts.Members.Lineage()}, log.QuerySize)
	if err := cmp.Or(damage.CheckRecurring(log.StorePath), room.check()); err != nil {
		return err
	}
	if err := p.opts.Members.AskToRejoin(ctx, cause.Err); err != nil {
		return err
	}
	if err := damage.Condemn(log.Dir, cause); err != nil {
		return err
	}
	p.r.Fail(fmt.Errorf("a new snapshot did not repair the log, so the server must restart and rejoin the cluster: %w", cause.Err))
	return nil
}
