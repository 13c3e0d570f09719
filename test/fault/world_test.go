// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/fault/internal/workload"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// world is a cluster, its clients and their faults, in one synctest bubble.
type world struct {
	*journal
	shape
	dir       string
	net       *virtual.Network
	all       []*server // maxServers servers, in use or spare, and then the client nodes
	byName    map[string]*server
	load      atomic.Pointer[workload.Run] // nil during setup
	ballots   ballots
	unplanned atomic.Int64   // elections, excluding leader placement's moves for locality or latency
	still     chan struct{}  // capacity 1: a lock held around synctest.Wait
	seconds   atomic.Int64   // of virtual time, for the watchdog outside the bubble
	copies    atomic.Int64   // numbers the copies of directories
	tasks     sync.WaitGroup // background work of faults

	state struct {
		sync.Mutex
		members   []*server            // the servers in the configuration files; replaced, never modified
		wiped     map[raftID]bool      // every ID seen in a raft configuration, and whether its log has been erased
		committed map[string]time.Time // by partition: when the last successful probe was sent
		slow      []*slowPeriod
	}
}

// raftID identifies a server in one partition. A node gets a new ID when it loses its log.
type raftID struct{ partition, node, id string }

// clientMachine is the machine of the applications and the operator. It has no faults.
const clientMachine = "clients"

func newWorld(dir string, sh shape) (*world, error) {
	w := &world{journal: newJournal(), shape: sh, dir: dir, net: newNetwork(sh.hop), byName: map[string]*server{}, still: make(chan struct{}, 1)}
	w.state.wiped, w.state.committed = map[raftID]bool{}, map[string]time.Time{}
	for i := range maxServers + sh.clientNodes {
		s, err := newServer(w, i)
		if err != nil {
			return nil, err
		}
		w.all = append(w.all, s)
		w.byName[s.name] = s
	}
	w.state.members = w.all[:sh.servers]
	for _, spare := range w.all[sh.servers:maxServers] {
		spare.addDownFaults(1) // until it is added
	}
	if err := os.Mkdir(w.backupDir(), 0o700); err != nil || !sh.tls {
		return w, err
	}
	return w, w.issueCertificates()
}

func (w *world) backupDir() string { return filepath.Join(w.dir, "backups") }

// members returns the servers that the cluster is configured to have.
func (w *world) members() []*server {
	w.state.Lock()
	defer w.state.Unlock()
	return slices.Clone(w.state.members)
}

func (w *world) clients() []*server { return w.all[maxServers:] }

// nodes returns the members and the client nodes.
func (w *world) nodes() []*server { return append(w.members(), w.clients()...) }

func namesOf(servers []*server) []string {
	var names []string
	for _, s := range servers {
		names = append(names, s.name)
	}
	return names
}

func without(servers []*server, excluded ...*server) []*server {
	return slices.DeleteFunc(slices.Clone(servers), func(s *server) bool { return slices.Contains(excluded, s) })
}

// separate cuts every link between two groups of machines.
func (w *world) separate(these, those []string) (end func()) {
	var ways []virtual.Way
	for _, a := range these {
		for _, b := range those {
			if a != b {
				ways = append(ways, virtual.Way{From: a, To: b}, virtual.Way{From: b, To: a})
			}
		}
	}
	w.net.Cut(false, ways...)
	return func() { w.net.Cut(true, ways...) }
}

// isolate cuts a node off from all other nodes. Applications still reach it.
func (w *world) isolate(name string) (end func()) { return w.separate([]string{name}, namesOf(w.all)) }

// runHistory runs one history.
func (w *world) runHistory(seed uint64, length time.Duration) {
	w.note("cluster with %s; raft_multiplier %v", strings.Join(w.features(), ", "), w.multipliers)
	for _, f := range w.features() {
		w.count("clusters with " + f)
	}
	var running sync.WaitGroup
	end := make(chan struct{})
	running.Go(func() { every(time.Second, end, func() { w.seconds.Add(1) }) })
	for _, s := range w.all {
		running.Go(func() { s.supervise(end) })
	}
	if w.setUp(); !w.failed() {
		w.exercise(seed, length)
	}
	for _, s := range w.all {
		s.api.Close()
	}
	close(end)
	running.Wait()
}

// exercise runs the workload under faults, and judges the cluster during and after them.
func (w *world) exercise(seed uint64, length time.Duration) {
	load := workload.Start(workload.Config{
		Seed: seed, Began: w.began, Duration: length, Nodes: w.endpoints, Partitions: w.partitionNames(), Token: w.token(),
		Think: thinkTime, Note: w.note, Fail: w.fail, Count: w.count,
		Slack: 6 * (w.slowest() - time.Second), // blocking queries detect a lost leader after six heartbeat timeouts
	})
	defer load.Close()
	w.load.Store(load)
	stop := w.monitor()
	w.runPhases(seed, length)
	w.note("every fault is over")
	stop()
	w.awaitWrites(w.nodes())
	load.Stop()
	if w.awaitMembers(w.members()); w.failed() {
		return
	}
	load.Verify()
	w.judgeReplicas()
	w.judgeBackups()
}

// endpoints returns the nodes that applications use.
func (w *world) endpoints() []workload.Node {
	var all []workload.Node
	for _, s := range w.nodes() {
		if !s.abandoned.Load() {
			n := workload.Node{Name: s.name, Client: s.isClient(), API: w.endpoint(s.name)}
			if n.Client {
				n.DNS = dnsAddress(host(s.name))
			}
			all = append(all, n)
		}
	}
	return all
}

// failed reports whether the history has a finding.
func (w *world) failed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.findings) > 0
}

// every calls f with a pause before each call, until stop is closed.
func every(pause time.Duration, stop <-chan struct{}, f func()) {
	for {
		select {
		case <-time.After(pause):
			f()
		case <-stop:
			return
		}
	}
}
