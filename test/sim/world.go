// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/simdisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/workload"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// world is a cluster, its clients and their faults, in one synctest bubble.
type world struct {
	*judge.Journal
	config    schedule.Cluster
	dir       string
	net       *virtual.Network
	all       []*machine // maxServers servers, in use or spare, and then the client nodes
	fleet     fleet
	byName    map[string]*machine
	load      atomic.Pointer[workload.Run] // nil during setup
	ballots   ballots
	losses    *losses
	excuses   excuses
	sessions  map[*machine]string // for judgeSessions
	largest   int                 // the most members that the cluster has settled with
	unplanned atomic.Int64        // elections, excluding leader placement's moves for locality or latency
	still     chan struct{}       // capacity 1: a lock held around synctest.Wait
	seconds   atomic.Int64        // of virtual time, for the watchdog outside the bubble
	begun     atomic.Int64        // the number of events since the cluster last settled
	erasing   atomic.Bool         // a fault is checking whether it may erase a log
	moves     int                 // how often nodes got new addresses
	recovered func()              // resumes the clients after a recovery
	tasks     sync.WaitGroup      // background work of faults

	neighbours   []*neighbour   // the servers of an unrelated cluster
	applications sync.WaitGroup // each ends with a process

	state struct {
		sync.Mutex
		members   []*machine           // the servers in the configuration files; replaced, never modified
		wiped     map[raftID]bool      // every ID seen in a raft configuration, and whether its log has been erased
		committed map[string]time.Time // by partition: when the last successful probe was sent
		slow      []*slowPeriod
	}
}

// raftID identifies a server in one partition. A node gets a new ID when it loses its log.
type raftID struct{ partition, node, id string }

// clientMachine is the machine of the applications and the operator. It has no faults.
const clientMachine = "clients"

// newWorld creates the machines, and starts none of them.
func newWorld(t *testing.T, config schedule.Cluster) *world {
	w := &world{Journal: judge.NewJournal(), config: config, dir: simdisk.TempDir(t), byName: map[string]*machine{}, still: make(chan struct{}, 1)}
	w.losses = newLosses()
	w.excuses.reset()
	w.largest = config.Servers
	w.state.wiped = map[raftID]bool{}
	w.state.committed = map[string]time.Time{}
	w.net = virtual.NewNetwork(cmp.Or(config.Hop, virtual.LocalHop), map[string]string{})
	for i, name := range slices.Concat(schedule.ServerNames, schedule.ClientNames[:config.Clients]) {
		s := newMachine(w, i, name)
		w.all = append(w.all, s)
		w.byName[name] = s
		for _, d := range s.disks.Set {
			t.Cleanup(d.Close)
		}
	}
	w.state.members = slices.Clone(w.all[:config.Servers])
	w.readdress(w.all)
	for _, s := range w.all {
		s.firstIP = w.net.IP(s.name)
	}
	w.addFleet()
	w.addNeighbours()
	for _, spare := range w.all[config.Servers:maxServers] {
		spare.addDownFaults(1) // until it is added
	}
	err := os.Mkdir(w.backupDir(), 0o700)
	if err == nil && config.Enroll {
		err = w.issueExternalCertificates(t)
	} else if err == nil && config.TLS {
		err = w.issueCertificates()
	}
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// startInterval is the time between the starts of schedule.Cluster.Order.
const startInterval = 2 * time.Second

// run starts and sets up the cluster, calls use, and ends all processes.
func (w *world) run(use func()) {
	defer w.applications.Wait()
	var running sync.WaitGroup
	defer running.Wait()
	end := make(chan struct{})
	defer close(end)
	running.Go(func() { judge.Every(time.Second, end, func() { w.seconds.Add(1) }) })
	defer w.stopNeighbours()
	w.startOldNeighbours()
	for _, s := range w.all {
		defer s.api.Close()
		running.Go(func() {
			time.Sleep(time.Duration(1+slices.Index(w.config.Order, s.name)) * startInterval)
			s.supervise(end)
		})
	}
	defer func() { down(w.all, (*machine).crash) }() // for good
	w.setUp()
	if len(w.neighbours) > 0 {
		w.mark(ours, w.all[0].api)
		w.copyToNeighbour()
	}
	defer w.stopFleet()
	w.startFleet()
	if !w.Failed() {
		use()
	}
}

// whileStill calls f while no goroutine is in the middle of a file operation.
func (w *world) whileStill(f func()) {
	w.still <- struct{}{}
	defer func() { <-w.still }()
	synctest.Wait()
	f()
}

func (w *world) machines(names schedule.Names) (all []*machine) {
	for _, name := range names {
		all = append(all, w.byName[name])
	}
	return all
}

// poll polls a condition, and reports whether it became true in time.
func poll(limit time.Duration, condition func() bool) bool {
	return wait.Until(100*time.Millisecond, limit, condition)
}

func (w *world) backupDir() string { return filepath.Join(w.dir, "backups") }

// members returns the servers that the cluster is configured to have.
func (w *world) members() []*machine {
	w.state.Lock()
	defer w.state.Unlock()
	return slices.Clone(w.state.members)
}

func (w *world) clients() []*machine { return w.all[maxServers:] }

// nodes returns the members and the client nodes.
func (w *world) nodes() []*machine { return append(w.members(), w.clients()...) }

func namesOf(servers []*machine) []string {
	var names []string
	for _, s := range servers {
		names = append(names, s.name)
	}
	return names
}

func without(servers []*machine, excluded ...*machine) []*machine {
	return slices.DeleteFunc(slices.Clone(servers), func(s *machine) bool { return slices.Contains(excluded, s) })
}

// endpoints returns the nodes that applications use.
func (w *world) endpoints() []workload.Node {
	var all []workload.Node
	for _, s := range w.nodes() {
		if !s.abandoned.Load() {
			n := workload.Node{Name: s.name, Client: s.isClient(), API: w.endpoint(s.name)}
			if n.Client {
				n.DNS = dnsAddress
			}
			all = append(all, n)
		}
	}
	return all
}
