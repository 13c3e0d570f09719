// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// abandon turns off servers, which stay down until they return or are replaced.
func (w *world) abandon(e schedule.Event) {
	if survivors, _ := w.divide(); len(without(survivors, w.machines(e.On)...)) == 0 {
		w.Fail("%v: no server would survive", e)
		return
	}
	w.recovered = w.load.Load().Recovering()
	for _, s := range w.machines(e.On) {
		s.abandoned.Store(true)
	}
	down(w.machines(e.On), func(s *machine) { s.end(lossOf(e)) })
}

func (w *world) divide() (survivors, lost []*machine) {
	survivors = slices.DeleteFunc(w.members(), func(s *machine) bool { return s.abandoned.Load() })
	return survivors, without(w.members(), survivors...)
}

// restartWithPeers restarts some survivors with a peers.json that lists all of them.
func (w *world) restartWithPeers(e schedule.Event) {
	survivors, lost := w.divide()
	if len(lost) == 0 {
		w.Fail("%v: no server was abandoned", e)
		return
	}
	files := map[string][]byte{}
	for _, p := range w.config.Partitions() {
		var peers []string
		for _, s := range survivors {
			peers = append(peers, fmt.Sprintf(`{"id": %q, "address": %q}`, s.idOf(p, s), s.address()))
		}
		files[p] = []byte("[" + strings.Join(peers, ", ") + "]")
	}
	for _, s := range survivors {
		s.recoveries.Add(1)
	}
	var starts []func()
	for _, s := range w.machines(e.On) {
		starts = append(starts, w.stopAndWait(s, (*machine).terminate))
		for p, file := range files {
			s.beforeStart(func() error { return os.WriteFile(filepath.Join(s.raftDir(p), "peers.json"), file, 0o600) })
		}
	}
	for _, start := range starts {
		start()
		time.Sleep(e.Time)
	}
	w.awaitWrites(survivors)
	w.recovered()
}

// returnLost starts the abandoned servers with their old logs and waits for them to exit. Clients are kept away from them,
// because these servers learn that their cluster was replaced only when they contact a survivor.
func (w *world) returnLost(writes int) {
	survivors, lost := w.divide()
	if len(lost) == 0 || !w.awaitWrites(survivors) || !w.awaitMembers(survivors) {
		return
	}
	defer w.separate(namesOf(lost), append(namesOf(w.clients()), clientMachine))()
	reconnect := w.separate(namesOf(lost), namesOf(survivors))
	for _, s := range lost {
		s.addDownFaults(-1)
	}
	if writes > 0 {
		w.fork(lost, writes)
	}
	reconnect()
	w.await("the abandoned servers exit", maxDelay+w.progressTime(), func(context.Context) error {
		for _, s := range lost {
			if !s.rejected.Load() {
				return fmt.Errorf("%s is running", s.name)
			}
		}
		return nil
	})
	w.awaitWrites(survivors)
	down(lost, (*machine).crash)
}

// replaceLost starts the abandoned servers with empty stores.
func (w *world) replaceLost() {
	survivors, lost := w.divide()
	if !w.awaitWrites(survivors) || !w.awaitMembers(survivors) {
		return
	}
	for _, s := range lost {
		s.reset()
		s.recoveries.Add(1)
		s.addDownFaults(-1)
	}
	w.awaitMembers(w.members())
}

// forkKey is written only by abandoned servers, and must never appear in the recovered cluster.
const forkKey = "fork"

// fork lets abandoned servers elect a leader among themselves and extend their log, if they are able to.
func (w *world) fork(lost []*machine, writes int) {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	written := 0
	poll(15*time.Second, func() bool {
		for n := lost[0].running(); n != nil && written < writes; written++ {
			if _, err := n.Apply(ctx, "", kv.Command{Op: kv.OpPut, Key: forkKey}); err != nil {
				break
			}
		}
		return written == writes
	})
	w.Note("%v have committed %d writes, and now reach the survivors", namesOf(lost), written)
	if written > 0 {
		w.Count("forks by abandoned servers")
	}
}
