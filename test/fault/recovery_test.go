// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// recoverCluster loses a majority, recovers the survivors with peers.json, and replaces the lost servers.
func (w *world) recoverCluster(rnd *rand.Rand) {
	members := shuffled(rnd, w.members())
	n := min(pick(rnd, 1, 2, 2, 2), len(members)/2)
	survivors, lost := members[:n], members[n:]
	recovered := w.load.Load().Recovering()
	reconnect := func() {}
	if oneIn(rnd, 3) { // a survivor lags
		reconnect = w.isolate(pick(rnd, survivors...).name)
		time.Sleep(upTo(rnd, 2*time.Second))
	}
	w.note("%v are lost, %v survive", namesOf(lost), namesOf(survivors))
	for _, s := range lost {
		s.abandoned.Store(true)
	}
	powerOn := down(lost, powerCut(policy(rnd)))
	reconnect()
	time.Sleep(3*w.slowest() + upTo(rnd, 5*time.Second))

	w.restartWithPeers(rnd, survivors)
	w.awaitWrites(survivors)
	recovered()
	for _, s := range survivors {
		if oneIn(rnd, 2) {
			w.restart(rnd, s)
		}
	}
	if oneIn(rnd, 4) {
		w.randomFaults(rnd, 20*time.Second)
	}
	if !w.awaitWrites(survivors) || !w.awaitMembers(survivors) {
		return
	}
	if !oneIn(rnd, 4) {
		powerOn = w.returnLost(rnd, survivors, lost, powerOn)
	}
	w.note("%v get empty stores", namesOf(lost))
	for _, s := range lost {
		s.reset()
		s.recoveries.Add(1)
	}
	powerOn()
	w.awaitMembers(w.members())
}

// restartWithPeers restarts all survivors with peers.json, as a manual recovery does, or only the first,
// as `holdfast operator recover` does.
func (w *world) restartWithPeers(rnd *rand.Rand, survivors []*server) {
	files := map[string][]byte{}
	for _, p := range w.partitionNames() {
		var peers []string
		for _, s := range survivors {
			peers = append(peers, fmt.Sprintf(`{"id": %q, "address": %q}`, s.idOf(p, s), address(s.name)))
		}
		files[p] = []byte("[" + strings.Join(peers, ", ") + "]")
	}
	for _, s := range survivors {
		s.recoveries.Add(1)
	}
	given := pick(rnd, survivors, survivors[:1], survivors[:1])
	w.note("%v get peers.json", namesOf(given))
	w.count(fmt.Sprintf("recoveries with peers.json on %d of %d survivors", len(given), len(survivors)))
	stopped := outage{}
	for _, s := range given {
		stopped[s] = w.stopAndWait(s, (*server).terminate)
		for p, file := range files {
			s.beforeStart(func() error { return os.WriteFile(filepath.Join(s.raftDir(p), "peers.json"), file, 0o600) })
		}
	}
	for _, s := range given {
		stopped.end(s)
		time.Sleep(upTo(rnd, 3*time.Second))
	}
}

// returnLost starts abandoned servers with their old logs and waits for them to exit. They stay down until release is
// called. Clients are kept away from them, because these servers learn that their cluster was replaced only when they
// contact a survivor.
func (w *world) returnLost(rnd *rand.Rand, survivors, lost []*server, powerOn func()) (release func()) {
	defer w.separate(namesOf(lost), append(namesOf(w.clients()), clientMachine))()
	w.note("%v return", namesOf(lost))
	w.count("returns of abandoned servers")
	reconnect := w.separate(namesOf(lost), namesOf(survivors))
	powerOn()
	if oneIn(rnd, 2) {
		w.fork(lost, pick(rnd, 1, 10, 300))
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
	return down(lost, (*server).crash)
}

// forkKey is written only by abandoned servers, and must never appear in the recovered cluster.
const forkKey = "fork"

// fork lets abandoned servers elect a leader among themselves and extend their log, if they are able to.
func (w *world) fork(lost []*server, writes int) {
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
	w.note("%v have committed %d writes, and now reach the survivors", namesOf(lost), written)
	if written > 0 {
		w.count("forks by abandoned servers")
	}
}
