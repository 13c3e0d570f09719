// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// scrubInterval is short enough for several passes in a phase.
const scrubInterval = 15 * time.Second

// awaitRepair has the server read all its files, so that no damage is left for the next phase.
func (w *world) awaitRepair(s *machine) {
	w.set(settings.ScrubInterval, scrubInterval.String(), append(without(w.members(), s), s))
	s.restoreFiles()
	time.Sleep(2 * scrubInterval)
	w.stopAndWait(s, (*machine).terminate)()
	repaired := w.await(s.name+" is repaired", convergeTime, func(context.Context) error {
		s.restoreFiles()
		return s.intact()
	})
	if !repaired || !w.awaitMembers(w.members()) {
		return
	}
	w.set(settings.ScrubInterval, w.scrubSetting(), w.members())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.damaged, s.mu.impaired = nil, time.Now()
}

// intact returns nil if the server has scrubbed all its stores, and knows of no corrupt file.
func (s *machine) intact() error {
	n := s.running()
	if n == nil {
		return errors.New("it is not running")
	}
	for _, st := range n.Stores().Stores {
		if i := st.Integrity; i == nil || i.LastScrub.IsZero() || len(i.Damage) > 0 {
			return fmt.Errorf("%s: %+v", st.Path, i)
		}
	}
	return nil
}

func (s *machine) isDamaged() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.damaged) > 0
}

// damage damages the files that an event describes.
func (s *machine) damage(e schedule.Event) {
	if e.Fault == baddisk.ReadError || e.File == "" {
		for _, d := range s.disks.Set {
			d.CheckSectors()
		}
	}
	s.withFiles(func() error {
		done, err := e.Damage(s.dirs())
		s.w.Note("%s: DAMAGE to %v", s.name, done)
		s.mu.damaged = append(s.mu.damaged, done...)
		for _, d := range s.disks.Set {
			d.ForgetDeleted()
		}
		return err
	})
}

// withFiles calls change with s.mu held, at a moment when no call is in progress and no dead process uses the files.
func (s *machine) withFiles(change func() error) {
	done := false
	poll(convergeTime, func() bool {
		s.w.whileStill(func() {
			if s.dying() {
				return
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			s.check(change())
			done = true
		})
		return done
	})
	if !done {
		s.check(errors.New("its dead process does not end"))
	}
}

// explains reports whether the error of an exit names a damaged file, which the operator then knows about.
func (s *machine) explains(exit error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	named := s.mu.damaged.NamedIn(exit.Error())
	s.mu.named = append(s.mu.named, named...)
	return named != nil
}

// restoreFiles puts back the files that exits have named, if no other server has them.
func (s *machine) restoreFiles() {
	s.withFiles(func() error {
		named := s.mu.named
		s.mu.named = nil
		return named.Restore()
	})
}
