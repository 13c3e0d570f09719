// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package repair

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/damage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

const (
	// firstScrub is the delay before the first scrub, so that it does not compete with startup for the disk.
	firstScrub = 10 * time.Second
	// scrubRate limits a scheduled scrub, in bytes per second. verifyRate limits the one that verifies a repair.
	scrubRate  = 8 << 20
	verifyRate = 32 << 20
	// minPause is the shortest pause of a scrub. Smaller ones are added up.
	minPause = 10 * time.Millisecond
)

var errInterrupted = errors.New("the scrub was interrupted by a read that found a corrupt file")

// scrubInterval returns the value of the setting, which is 0 if scrubbing is disabled.
func scrubInterval(values map[string]string) time.Duration {
	interval, err := kv.ParseSetting(settings.ScrubInterval, values[settings.ScrubInterval])
	if err != nil { // it is not set
		interval, _ = kv.ParseSetting(settings.ScrubInterval, kv.DefaultSettings(false)[settings.ScrubInterval])
	}
	return interval
}

// A schedule decides when the next scrub starts.
type schedule struct {
	started  time.Time // when the partition started
	finished time.Time // when the last scrub finished; zero before the first
}

func (s schedule) due(now time.Time, interval time.Duration) bool {
	switch {
	case interval == 0:
		return false
	case s.finished.IsZero():
		return now.Sub(s.started) >= min(firstScrub, interval)
	}
	return now.Sub(s.finished) >= interval
}

// A throttle limits the rate of a scrub, and pauses it while the disk is unhealthy.
type throttle struct {
	rate    int // in bytes per second
	healthy func() bool
	owed    time.Duration
}

// pace waits after a read.
func (t *throttle) pace(ctx context.Context, bytes int) error {
	t.owed += time.Duration(bytes) * time.Second / time.Duration(t.rate)
	for t.owed >= minPause || !t.healthy() {
		select {
		case <-time.After(max(t.owed, minPause)):
			t.owed = 0
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return ctx.Err()
}

// scrub verifies all files and updates the findings. It returns an error only if it could not read them all.
func (p *Repairer) scrub(ctx context.Context, rate int) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		corrupt []*vfs.CorruptError
		err     error
	}
	var read atomic.Int64
	started, done := time.Now(), make(chan result, 1) // buffered: the caller may be gone
	go func() {
		limit := throttle{rate: rate, healthy: p.diskHealthy}
		corrupt, err := p.readFiles(ctx, func(bytes int) error {
			read.Add(int64(bytes))
			p.stats.scrubbed.Add(float64(bytes))
			return limit.pace(ctx, bytes)
		})
		done <- result{corrupt, err}
	}()
	select {
	case r := <-done:
		if ctx.Err() != nil {
			return ctx.Err()
		}
		p.scrubbed(read.Load(), p.opts.Findings.Scrubbed(r.corrupt, started, r.err == nil), r.err)
		return r.err
	case <-p.opts.Findings.Added():
		return errInterrupted
	case <-ctx.Done():
		return ctx.Err()
	}
}

// readFiles returns the corrupt files of the partition and its store, and the errors that were not corruption.
func (p *Repairer) readFiles(ctx context.Context, pace func(bytes int) error) (corrupt []*vfs.CorruptError, other error) {
	log := p.r.Log()
	for _, scrub := range []func() error{
		func() error { return store.Scrub(log.StorePath) },
		func() error { return lineage.Scrub(log.Dir) },
		func() error { return log.Scrub(ctx, pace) },
		func() error { return p.opts.Snapshots.Scrub(pace) },
	} {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		err := scrub()
		files := damage.Files(err)
		if corrupt = append(corrupt, files...); len(files) == 0 {
			other = errors.Join(other, err)
		}
	}
	return corrupt, other
}
