// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltstore

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/internal/boltfile"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/internal/guard"
)

// scrubStep is roughly how many bytes a scrub reads within one transaction.
const scrubStep = 128 << 10

// Scrub implements logstore.Scrubber. It covers the entries that the log has when it starts.
func (s *Store) Scrub(ctx context.Context, pace func(bytes int) error) error {
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	if err := guard.Step(ctx, s.Guard, pace, s.log.db.Scrub); err != nil {
		return err
	}
	from, more := uint64(0), true
	entries := func(v *boltfile.View, bytes func() int) error {
		more = false
		return s.log.walk(v, from, last, func(index, term uint64, value []byte) error {
			if _, err := s.log.verify(v, index, term, value); err != nil {
				return err
			}
			if bytes() >= scrubStep && index < last {
				from, more = index+1, true
				return boltfile.SkipRest
			}
			return nil
		})
	}
	for more {
		if err := guard.Step(ctx, s.Guard, pace, func() (int, error) { return s.log.db.ScrubView(entries) }); err != nil {
			return err
		}
	}
	return nil
}
