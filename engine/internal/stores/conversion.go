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

// convert closes the partition's log, which leaves nothing on a side, and moves it into the
// configured backend within the time that it may take. A log that cannot be converted stays in use,
// and the node's status says why: the server is worth more than its backend.
func (set *Set) convert(ctx context.Context, takes time.Duration, l *Log, log *failover.Log, opts logstore.Options) error {
	bound, cancel := context.WithTimeout(ctx, takes)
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
	began := time.Now()
	if did, err := disks.ConvertLog(bound, l.Dir, opts); err != nil {
		l.keepBackend(from, opts.Backend, err)
	} else {
		l.Converted = true
		l.log.Info("the raft log was converted", "from", did.From, "to", did.To, "entries", did.Entries, "bytes", did.Bytes, "took", time.Since(began))
	}
	return nil
}

// keepBackend notes why a log was not converted.
func (l *Log) keepBackend(from, to logstore.Backend, why error) {
	l.log.Error("the raft log stays in its backend", "backend", from, "configured", to, "error", why)
	l.unconverted = &api.Problem{
		What: fmt.Sprintf("the log in %s is still kept in %s, not in %s", l.Dir, from, to), Why: why.Error(),
		Next: "It is in use, and nothing was lost. Mend the cause and convert it again",
	}
}
