// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// lastLeader begins the line of crashFile that names the server with the undecided entries.
const lastLeader = "last leader: "

// recordCrash writes crashArchive with the release's binary, and returns the lines of crashFile. All servers are killed with
// SIGKILL, and leave these logs:
//
//	deposed leader   | term n | discarded |
//	follower         | term n | term n+1    |
//	last leader      | term n | term n+1    | undecided |
//
// Server b also has a snapshot, so the replays start from different states. The recording runs in a subtest, whose end
// releases the addresses.
func recordCrash(t *testing.T, r release, binary string) (lines []string) {
	t.Helper()
	if !t.Run("record", func(t *testing.T) { lines = crash(t, r, binary) }) {
		t.FailNow()
	}
	return lines
}

func crash(t *testing.T, r release, binary string) []string {
	dir := t.TempDir()
	servers := crashServers(t, r, dir, claimNetwork(t, r))
	raftDir := func(p *process) string { return filepath.Join(dir, "data", p.name, "raft", "default") }
	hasSnapshot := r.level > formatlevel.V1 // the first release cannot be configured to take one early
	for _, p := range servers {
		var overrides map[string]any
		if p.name == "b" && hasSnapshot {
			overrides = map[string]any{"raft_snapshot_threshold": 1, "raft_snapshot_interval": "1s"}
		}
		p.start(t, binary, overrides)
	}
	first, _ := findLeader(t, servers)
	if r.level > formatlevel.V1 {
		first.raiseLevel(t, r.level) // a cluster may begin below its release's level
	}
	writeAcknowledged(t, first, "first")
	if hasSnapshot {
		cluster.Eventually(t, "a snapshot on b", func() error {
			pattern := filepath.Join(raftDir(servers[1]), "snapshots", "*[0-9]")
			if found, err := filepath.Glob(pattern); err != nil || len(found) > 0 {
				return err
			}
			return errors.New("none yet")
		})
	}
	deposed, others := findLeader(t, servers)
	killWithUncommitted(t, deposed, others, discarded)

	for _, p := range others {
		p.start(t, binary, nil)
	}
	last, followers := findLeader(t, others)
	writeAcknowledged(t, last, "second")
	keys := last.keys(t, acknowledged)
	killWithUncommitted(t, last, followers, undecided)

	pack(t, r.path(t, crashArchive), map[string]string{"data": filepath.Join(dir, "data")}, func(string) bool { return true })
	lines := []string{"deposed leader: " + deposed.name, lastLeader + last.name}
	logs := map[*process][]logEntry{}
	for _, p := range servers {
		logs[p] = dumpLog(t, binary, raftDir(p))
		end := logs[p][len(logs[p])-1]
		lines = append(lines, fmt.Sprintf("the log of %s ends with index %d of term %d", p.name, end.Index, end.Term))
	}
	checkLogsDiffer(t, logs[deposed], logs[followers[0]], logs[last])
	return append(lines, keys...)
}

// findLeader waits until all servers have caught up, and returns their leader and its followers.
func findLeader(t *testing.T, servers []*process) (leader *process, followers []*process) {
	t.Helper()
	for _, p := range servers {
		p.waitReady(t)
	}
	for _, p := range servers {
		if p.status(t).Stores[0].Partitions[0].State == "Leader" {
			leader = p
		} else {
			followers = append(followers, p)
		}
	}
	if len(followers) != len(servers)-1 {
		t.Fatal("the leader has changed: record again on an idle machine")
	}
	return leader, followers
}

// writeAcknowledged creates, overwrites, deletes and locks keys.
func writeAcknowledged(t *testing.T, leader *process, round string) {
	t.Helper()
	const root = "/v1/kv/" + acknowledged
	for i := range 12 {
		leader.must(t, "PUT", root+key(round, i), value(round, i))
	}
	leader.must(t, "DELETE", root+key(round, 3), "")
	leader.must(t, "DELETE", root+round+"/1?recurse", "")
	if leader.founder.level >= formatlevel.V4 {
		leader.must(t, "PUT", root+round+"/lock?acquire="+leader.createSession(t), "held")
	}
	leader.must(t, "PUT", root+"round", round)
}

// killWithUncommitted suspends the followers, has the leader append writes below a prefix, and then kills all of them.
func killWithUncommitted(t *testing.T, leader *process, followers []*process, prefix string) {
	t.Helper()
	before := leader.status(t).Stores[0].Partitions[0].LastIndex
	for _, p := range followers {
		if err := p.running.Signal(syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		// The signal takes effect asynchronously.
		if err := unix.Waitid(unix.P_PID, p.running.Pid, &unix.Siginfo{}, unix.WSTOPPED, nil); err != nil {
			t.Fatal(err)
		}
	}
	var writes sync.WaitGroup
	defer writes.Wait()
	for _, p := range append([]*process{leader}, followers...) {
		defer func() {
			_ = p.running.end(syscall.SIGKILL) // it reports the signal
			p.running = nil
		}()
	}
	for i := range 5 {
		writes.Go(func() {
			if _, err := leader.as(t, "", "PUT", fmt.Sprint("/v1/kv/", prefix, i), "uncommitted"); err == nil {
				t.Errorf("%s has acknowledged a write without a majority", leader.name)
			}
		})
	}
	// Its last index can be ahead of its disk, so wait until it has also stepped down.
	cluster.Eventually(t, leader.name+" to append entries and step down", func() error {
		p := leader.status(t).Stores[0].Partitions[0]
		if p.LastIndex <= before || p.State == "Leader" {
			return fmt.Errorf("%s with the last index %d", p.State, p.LastIndex)
		}
		return nil
	})
}

// logEntry is a line of holdfast debug log dump -json.
type logEntry struct {
	Index, Term uint64
	Commands    []struct{ Key string }
}

func dumpLog(t *testing.T, binary, dir string) (log []logEntry) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), binary, "debug", "log", "dump", "-json", dir).Output()
	if err != nil {
		t.Fatalf("dumping %s: %v", dir, err)
	}
	for line := range strings.Lines(string(out)) {
		log = append(log, decode[logEntry](t, line))
	}
	if len(log) == 0 {
		t.Fatalf("the log in %s is empty", dir)
	}
	return log
}

// checkLogsDiffer fails unless the logs have the shape that recordCrash describes.
func checkLogsDiffer(t *testing.T, deposed, follower, last []logEntry) {
	t.Helper()
	writeBelow := func(log []logEntry, prefix string) (logEntry, bool) {
		for _, e := range log {
			if len(e.Commands) > 0 && strings.HasPrefix(e.Commands[0].Key, prefix) {
				return e, true
			}
		}
		return logEntry{}, false
	}
	stale, ok := writeBelow(deposed, discarded)
	overwrites := func(e logEntry) bool { return e.Index == stale.Index && e.Term > stale.Term }
	if !ok || !slices.ContainsFunc(follower, overwrites) || !slices.ContainsFunc(last, overwrites) {
		t.Errorf("the other logs do not conflict with that of the deposed leader, whose first uncommitted write is %+v", stale)
	}
	end := follower[len(follower)-1].Index
	if extra, ok := writeBelow(last, undecided); !ok || extra.Index <= end {
		t.Errorf("the follower's log ends at %d, but the last leader's first uncommitted write is %+v", end, extra)
	}
}
