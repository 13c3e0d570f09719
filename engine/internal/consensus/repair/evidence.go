// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package repair

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/damage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
)

// keepEvidence tries to protect corrupt files from a repair, and from regular compactions. A file that cannot be read or
// does not fit is repaired regardless. It fails only if a superseded corrupt snapshot stays in place.
func (p *Repairer) keepEvidence(findings []damage.Finding) error {
	log := p.r.Log()
	for _, f := range findings {
		if f.Kept || damage.KindOf(f.Err.Path, log.Dir) == damage.Snapshot { // a snapshot stays until it is retired
			continue
		}
		evidence := damage.EvidenceOf(log.StorePath, log.Partition, f.FoundAt)
		err := errors.Join(evidence.Record(f.Err.Path), evidence.Keep(f.Err.Path, log.Budget().Evidence))
		if err != nil {
			p.log.Warn("could not keep a corrupt file as evidence", "file", f.Err.Path, "error", err)
		}
		p.opts.Findings.Update(f.Err.Path, func(f *damage.Finding) { f.Kept = true })
	}
	return p.retireSnapshots()
}

func (p *Repairer) retireSnapshots() error {
	return p.opts.Snapshots.Retire(damage.EvidenceOf(p.r.Log().StorePath, p.r.Name(), time.Now()).Move)
}

// expireEvidence keeps the evidence on both disks within their budgets until ctx is done. It is independent of repairs,
// which wait for a working disk: a disk may fail because it is full.
func (p *Repairer) expireEvidence(ctx context.Context) {
	log := p.r.Log()
	if side := log.SideDir(); side != "" {
		// It is not waited for, because a stalled side disk must not delay a shutdown. It touches no file of a log.
		go p.expireOn(ctx, evidenceDisk{
			list:   func() []damage.KeptFile { return damage.KeptOnSide(side, log.StorePath, log.Partition) },
			short:  func() bool { return log.SideBudget().Evidence < 0 },
			room:   func() int64 { return log.QuerySideBudget().Evidence },
			report: func(int64) {},
		})
	}
	p.expireOn(ctx, evidenceDisk{
		list:   func() []damage.KeptFile { return damage.KeptInStore(log.StorePath, log.Partition) },
		short:  func() bool { return log.Budget().Evidence < 0 },
		room:   func() int64 { return log.Budget().Evidence },
		report: log.SetEvidence,
	})
}

// An evidenceDisk is a data disk or a side disk.
type evidenceDisk struct {
	list   func() []damage.KeptFile
	short  func() bool       // whether room was negative lately, from memory
	room   func() int64      // how many more bytes of evidence it may hold
	report func(bytes int64) // receives how much could still be deleted
}

func (p *Repairer) expireOn(ctx context.Context, disk evidenceDisk) {
	// The disk is read only if one of these has changed, or while there is something to delete.
	type inputs struct {
		repairs int
		other   damage.Copy
		short   bool
	}
	last := inputs{repairs: -1}
	var expendable []damage.KeptFile
	var retryAt time.Time // zero unless a deletion has failed
	for {
		now := inputs{repairs: len(p.Status().Evidence), other: p.otherCopy(), short: disk.short()}
		retry := !retryAt.IsZero() && time.Now().After(retryAt)
		switch {
		case p.r.Status().Err != nil: // a quarantine keeps the files unchanged
			return
		case now != last, retry, now.short && len(expendable) > 0:
			var expired []damage.KeptFile
			expired, expendable = damage.Expire(disk.list(), disk.room(), p.copyOf)
			disk.report(damage.Bytes(expired) + damage.Bytes(expendable))
			retryAt = time.Time{}
			if !deleteEvidence(expired, p.log) {
				expendable = nil
				retryAt = time.Now().Add(maxRetry)
			}
			disk.report(damage.Bytes(expendable))
		}
		last = now
		select {
		case <-time.After(checkInterval): // not a ticker: the budget needs time to reflect a deletion
		case <-ctx.Done():
			return
		}
	}
}

// otherCopy returns what is known about the entries of the current lineage that were committed before this process started.
func (p *Repairer) otherCopy() damage.Copy {
	switch {
	case !p.r.Meta().KnownLeader:
		return damage.Unproven
	case p.r.Status().CaughtUp && len(p.opts.Findings.All()) == 0:
		return damage.OnThisServer
	}
	return damage.OnLeader
}

func (p *Repairer) copyOf(aside string) damage.Copy {
	if !continues(p.opts.Members.Lineage(), aside) {
		return damage.Unproven
	}
	return p.otherCopy()
}

// continues reports whether a lineage has all committed entries of the partition that was set aside in a directory. A
// recovery since then may have lost some, and a record that is lost or unreadable proves nothing.
func continues(current lineage.ID, aside string) bool {
	record, err := lineage.Load(aside)
	return err == nil && current.Compare(record.ID) == lineage.Same
}

// deleteEvidence reports whether it has deleted all files.
func deleteEvidence(files []damage.KeptFile, log hclog.Logger) bool {
	all := true
	for _, f := range files {
		switch err := f.Delete(); {
		case err != nil:
			all = false
			log.Warn("could not delete the evidence of a repair", "file", f.Path, "error", err)
		case f.Intact:
			log.Info("deleted an intact file that a repair had set aside", "file", f.Path)
		default:
			log.Warn("deleted a corrupt file that was kept as evidence, because the disk is short of space", "file", f.Path)
		}
	}
	return all
}
