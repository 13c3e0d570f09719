// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// reportAfter is how long a write to a file or to standard error may take before it is a problem.
const reportAfter = 10 * time.Second

// Problems reports the files, including standard error, in which a write is blocked. It reads memory only.
func (l *Logs) Problems() (found []api.Problem) {
	for _, s := range l.routes().all {
		since := s.busySince.Load()
		if s.key == "" || since == nil || time.Since(*since) < reportAfter {
			continue
		}
		found = append(found, api.Problem{
			Kind: string(health.BootDisk), What: "the log output " + s.key + " does not respond",
			Why:  fmt.Sprintf("a write has been blocked for %v, and the oldest messages are dropped once its buffer is full", time.Since(*since).Round(time.Second)),
			Next: "Check the disk or the process that receives this log. Avoid restarting the node until it responds, because a start needs the boot disk",
		})
	}
	return found
}

// stalled handles a write to a file that has taken longer than MaxSync.
func (l *Logs) stalled(s *sink) {
	if l.opts.Tolerate != nil && l.opts.Tolerate() {
		l.log.Error("the disk of a log file is stalled: continuing without it", "sink", s.Name, "file", s.key, "limit", l.opts.MaxSync)
		return
	}
	l.fatal.Do(func() {
		l.log.Error("the disk of a log file is stalled: exiting", "sink", s.Name, "file", s.key, "limit", l.opts.MaxSync)
		ctx, cancel := context.WithTimeout(context.Background(), fatalFlushTimeout)
		defer cancel()
		others := slices.DeleteFunc(slices.Clone(l.routes().all), func(o *sink) bool { return o == s })
		_ = flush(ctx, others) // as far as they can
		l.opts.Fatal(fmt.Errorf("%w: %s accepted no write within %v", ErrStalled, s.key, l.opts.MaxSync))
	})
}
