// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package repair

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/damage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// stats are the metrics of one partition.
type stats struct {
	corrupt, found, repairs, fetched, scrubbed, lastScrub *telemetry.Series
}

func newStats(name string) stats {
	m, partition := telemetry.Process(), telemetry.Label{Name: "partition", Value: name}
	return stats{
		corrupt:   m.Gauge("storage.corrupt_files", partition),
		found:     m.Counter("storage.corruptions", partition),
		repairs:   m.Counter("storage.repairs", partition),
		fetched:   m.Counter("storage.repair.fetched_bytes", partition),
		scrubbed:  m.Counter("storage.scrub.bytes", partition),
		lastScrub: m.Gauge("storage.scrub.last_completed", partition),
	}
}

// NewFindings returns the registry of a partition's corrupt files, which logs and counts each, and passes it to onFound.
func NewFindings(partition string, log hclog.Logger, onFound func(*vfs.CorruptError)) *damage.Registry {
	found := newStats(partition).found
	return damage.NewRegistry(func(file *vfs.CorruptError) {
		found.Add(1)
		log.Error("found a corrupt file", "file", file.Path, "error", file.Err)
		onFound(file)
	})
}

// scrubbed records the result of a scrub.
func (p *Repairer) scrubbed(bytes int64, repaired []damage.Finding, err error) {
	for _, f := range repaired {
		p.stats.repairs.Add(1)
		p.r.Repaired(f.Err.Path)
		p.opts.OnRepaired(f.Err)
		p.log.Info("a corrupt file was repaired", "file", f.Err.Path, "kept_in", filepath.Join(p.r.Log().StorePath, damage.EvidenceDir))
	}
	if len(repaired) > 0 {
		p.listEvidence()
	}
	if err != nil {
		p.log.Warn("the scrubber could not read all files", "error", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &p.mu.status
	if err != nil {
		s.ScrubError = err.Error()
		return
	}
	s.LastScrub, s.ScrubbedBytes, s.ScrubError = time.Now(), bytes, ""
	if len(p.opts.Findings.All()) == 0 {
		s.Repair, s.RepairReason, p.mu.next = "", "", ""
	}
}

// setState shows the state of the repair, and logs an obstacle when it changes.
func (p *Repairer) setState(state api.RepairState, obstacle error, next string) {
	var reason string
	if obstacle != nil {
		reason = strings.ReplaceAll(obstacle.Error(), "\n", "; ")
	}
	p.mu.Lock()
	changed := reason != p.mu.status.RepairReason
	p.mu.status.Repair, p.mu.status.RepairReason, p.mu.next = state, reason, next
	p.mu.Unlock()
	if changed && obstacle != nil {
		p.log.Error("a corrupt file is not repaired yet", "why", reason, "next", next)
	}
}

func (p *Repairer) listEvidence() {
	dirs, err := damage.ListEvidence(p.r.Log().StorePath)
	if err != nil {
		p.log.Warn("cannot list the evidence of repairs: the status may be outdated", "error", err)
		return
	}
	var sources []string
	for _, dir := range dirs {
		sources = append(sources, p.sourceOf(damage.Evidence(dir)))
	}
	slices.Sort(sources)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.status.Evidence = dirs
	p.mu.sources = slices.Compact(sources)
}

// sourceOf describes the disk that had the damage. The evidence itself is always on the data disk.
func (p *Repairer) sourceOf(e damage.Evidence) string {
	log := p.r.Log()
	if !e.OnSide() {
		return "the disk of " + log.StorePath
	}
	if sides := log.Status().Sides; len(sides) > 0 {
		return "the side disk " + sides[0].Path
	}
	return "a former side disk"
}

func (p *Repairer) sources() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.sources
}

// Status returns the store's part of /_status/stores. It reads memory only.
func (p *Repairer) Status() *api.Integrity {
	s, _ := p.status()
	return s
}

func (p *Repairer) status() (_ *api.Integrity, next string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.mu.status
	for _, f := range p.opts.Findings.All() {
		s.Damage = append(s.Damage, api.Damage{Path: f.Err.Path, Error: f.Err.Err.Error(), FoundAt: f.FoundAt})
		s.Repair = cmp.Or(s.Repair, api.RepairFromMemory)
	}
	return &s, p.mu.next
}

// Problems returns the corrupt files of this server and of those that wait to rejoin, and the evidence of earlier ones.
// It reads memory only.
func (p *Repairer) Problems() (found []api.Problem) {
	s, next := p.status()
	if s.RepairReason == "" {
		next = "The server is replacing it with its state in memory. Check the disk for errors"
	} else {
		next = "It is not repaired yet: " + s.RepairReason + ". " + next
	}
	for _, d := range s.Damage {
		found = append(found, api.Problem{Kind: string(health.FileCorrupt), What: d.Path + " is corrupt", Why: d.Error, Next: next})
	}
	for _, other := range p.opts.Members.CorruptServers() {
		other.Kind = string(health.Other) // FileCorrupt would mean that this server cannot be relied on
		found = append(found, other)
	}
	if len(s.Evidence) == 0 || len(s.Damage) > 0 {
		return found
	}
	for _, disk := range p.sources() {
		found = append(found, api.Problem{
			Kind: string(health.CorruptionKept),
			What: fmt.Sprintf("this server has replaced damaged or outdated files of partition %s on %s", p.r.Name(), disk),
			Why:  "they are kept in " + filepath.Dir(s.Evidence[0]) + " while the disk has space",
			Next: "Check the disk for errors, unless it was restored from a snapshot. Then delete that directory",
		})
	}
	return found
}

// Measure sets the gauges.
func (p *Repairer) Measure() {
	s := p.Status()
	p.stats.corrupt.Set(float64(len(s.Damage)))
	p.stats.lastScrub.Set(float64(max(0, s.LastScrub.Unix())))
}
