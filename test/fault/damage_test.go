// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
)

// scrubInterval is short enough for several passes in a phase.
const scrubInterval = 15 * time.Second

// drawSituation leaves out a second damaged server: with damage in arbitrary places, two servers may need an operator.
func drawSituation(rnd *rand.Rand) baddisk.Situation {
	return pick(rnd, slices.DeleteFunc(slices.Clone(baddisk.Situations), func(s baddisk.Situation) bool { return s.PeerDamaged })...)
}

// damageServer damages files of one server in a random situation. In place of a power cut of all, that server stops in any
// way. It must become a full member again without an operator.
func (w *world) damageServer(rnd *rand.Rand) {
	partition, members := pick(rnd, w.partitionNames()...), shuffled(rnd, w.members())
	s := members[0]
	if oneIn(rnd, 2) {
		s = cmp.Or(w.leader(partition), s)
	}
	situation := drawSituation(rnd)
	w.note("situation: %s", situation.Name)
	bringBack := func() {}
	if situation.PeerDown {
		bringBack = w.takeAway(rnd, without(members, s)[0])
	}
	time.Sleep(upTo(rnd, 20*time.Second))
	thaw := func() {}
	if situation.Failover {
		thaw = w.impair(s, drawImpairment(rnd, diskKind{fault: baddisk.Stall, disks: []baddisk.Disk{baddisk.Data}}))
		time.Sleep(upTo(rnd, 5*time.Second))
	}

	own := rand.New(rand.NewPCG(rnd.Uint64(), 0)) // a separate source, because the number of draws depends on the files
	if !situation.PowerCut && !oneIn(rnd, 4) {
		s.mu.Lock()
		err := s.damageLocked(own)
		s.mu.Unlock()
		if err != nil {
			w.fail("%s: %v", s.name, err)
		}
	} else {
		w.note("%s is stopped", s.name)
		start := w.stopAndWait(s, pick(rnd, (*server).crash, (*server).terminate, powerCut(policy(rnd))))
		s.beforeStart(func() error { return s.damageLocked(own) })
		start()
	}
	thaw()
	time.Sleep(maxDelay)
	if oneIn(rnd, 2) {
		w.transfer(partition, s)
	}
	bringBack()
	time.Sleep(upTo(rnd, 15*time.Second))
	w.awaitRepair(s)
}

// awaitRepair has the server read all its files, so that no damage is left for the next phase.
func (w *world) awaitRepair(s *server) {
	w.set(kv.SettingScrubInterval, scrubInterval.String(), without(w.members(), s))
	time.Sleep(2 * scrubInterval)
	w.stopAndWait(s, (*server).terminate)()
	if !w.await(s.name+" is repaired", convergeTime, func(context.Context) error { return s.intact() }) || !w.awaitMembers(w.members()) {
		return
	}
	w.set(kv.SettingScrubInterval, w.scrubSetting(), w.members())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.damaged, s.mu.impaired = nil, time.Now()
}

// intact returns nil if the server has scrubbed all its stores, and knows of no corrupt file.
func (s *server) intact() error {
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

// damageLocked damages up to three files, on the in-memory disk or the real one.
func (s *server) damageLocked(rnd *rand.Rand) error {
	if err := deleteEvidence(s.w.partitionNames(), s.storeDir); err != nil {
		return err
	}
	mem := s.mu.now.disks.mem
	inMemory := mem.Files()
	for _, path := range drawFiles(rnd, append(filesUnder(s.dir), inMemory...)) {
		var (
			h   baddisk.Harm
			err error
		)
		d := damage{path: path}
		if slices.Contains(inMemory, path) {
			err = mem.Damage(path, func(content []byte) []byte {
				h = d.draw(rnd, content)
				return h.Apply(content)
			})
			if h.Fault == baddisk.Deleted {
				err = errors.Join(err, mem.Remove(path), mem.SyncDir(filepath.Dir(path)))
			}
		} else {
			h, err = harmFile(rnd, &d)
		}
		if err != nil {
			return err
		}
		s.w.note("%s: DAMAGE to %s: %v", s.name, strings.TrimPrefix(path, s.dir), h)
		s.w.count("damage to " + fileKind(path))
		s.mu.damaged = append(s.mu.damaged, d)
	}
	return nil
}

// overwriteLocked replaces the content of a file, on the in-memory disk or the real one.
func (s *server) overwriteLocked(path string, content []byte) error {
	if mem := s.mu.now.disks.mem; filepath.Base(filepath.Dir(path)) == "services" {
		return vfs.WriteFileAtomic(mem, path, content)
	}
	return writeFile(path, content)
}

func (s *server) isDamaged() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.damaged) > 0
}

// damageNamedIn returns the damaged files that an error names.
func (s *server) damageNamedIn(err error) damages {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.damaged.namedIn(err.Error())
}
