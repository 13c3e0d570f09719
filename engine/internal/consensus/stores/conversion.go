// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
)

// convert closes the log, which empties its journal on the side disk, and moves it to the configured backend within the
// timeout. A log that cannot be converted stays in use, and the node's status reports why: availability matters more than
// the backend.
func (set *Set) convert(ctx context.Context, timeout time.Duration, l *Log, log *failover.Log, opts logstore.Options) error {
	bound, cancel := NewDeadline(timeout).Context(ctx)
	defer cancel()
	if err := log.Close(bound); err != nil {
		return fmt.Errorf("closing the log to convert it: %w", err)
	}
	from := *l.backend.Load()
	disks, ok := set.cfg.Disks.(Converter)
	if !ok {
		l.keepBackend(from, opts.Backend, errors.ErrUnsupported)
		return nil
	}
	start := time.Now()
	if result, err := disks.ConvertLog(bound, l.Dir, opts); err != nil {
		l.keepBackend(from, opts.Backend, err)
	} else {
		l.Converted = true
		l.log.Info("the raft log was converted", "from", result.From, "to", result.To, "entries", result.Entries, "bytes", result.Bytes, "took", time.Since(start))
	}
	return nil
}

// keepBackend records why a log was not converted.
func (l *Log) keepBackend(from, to logstore.Backend, why error) {
	l.log.Error("the raft log was not converted", "backend", from, "configured", to, "error", why)
	l.unconverted = &api.Problem{
		What: fmt.Sprintf("the log in %s still uses %s instead of %s", l.Dir, from, to), Why: why.Error(),
		Next: "It remains in use, and no data was lost. Fix the cause and convert it again",
	}
}
