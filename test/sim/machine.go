// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/simdisk"
)

// A machine has two disks, and keeps a process running on them: a server or a client node.
type machine struct {
	w        *world
	index    int // in world.all
	name     string
	firstIP  string
	dir      string // has a directory for each of its two disks
	disks    disks
	api      *api.Client   // the operator's
	security node.Security // nil without TLS
	issuer   node.Issuer   // nil unless the fleet enrolls

	removed    atomic.Bool             // the operator has requested its removal, so it may exit
	abandoned  atomic.Bool             // a recovery has excluded it, so it must exit
	rejected   atomic.Bool             // it has exited for one of these reasons
	recoveries atomic.Int64            // how many recoveries its log descends from
	lastExit   atomic.Pointer[error]   // the error of its last exit, until it runs or is stopped
	original   atomic.Pointer[machine] // the machine of which this one is a copy
	wasPaused  atomic.Bool             // a copy may have taken its place meanwhile
	copied     atomic.Bool             // a copy of it has been started, so it may have to yield
	clockError atomic.Int64            // in nanoseconds, by which its time of day is ahead
	upgrades   atomic.Int64            // how often it has got a new version
	mayFollow  atomic.Bool             // the servers were rebuilt, so this client node may restart once
	watched    atomic.Pointer[string]  // the last value that its application's watch has delivered
	// onSnapshot is called once, after a snapshot is stored and before raft truncates the log or restores from it.
	onSnapshot atomic.Pointer[func(partition string)]

	mu struct {
		sync.Mutex // never held while waiting for virtual time
		now        *process
		busy       bool           // a process uses the disks, even if it is dead
		outages    []func()       // the ends of the faults that schedule.Start ends
		list       []node.Server  // in its configuration file
		scripted   bool           // a script joins it, and its file has no retry_join
		stores     int            // number of times the stores were created
		prepare    []func() error // changes to its directory before the next start
		down       int            // number of faults that keep it down
		conditions map[*condition]struct{}
		well       time.Time       // when the last condition ended
		impaired   time.Time       // when the last condition other than slowness ended
		damaged    baddisk.Damages // files that were damaged, until the server has recovered
		named      baddisk.Damages // those that an exit has named, until the operator has restored them
		changed    chan struct{}   // closed and replaced when down changes
	}
}

// disks are the data disk and the side disk. They implement node.Disks.
type disks struct{ simdisk.Set }

// Size replaces statfs.
func (ds disks) Size(dir string) (total, free int64, err error) {
	total, free = ds.Of(dir).Size()
	return total, free, nil
}

// writeTime is what a write to a log takes on a healthy disk.
const writeTime = 2 * time.Millisecond

func newMachine(w *world, i int, name string) *machine {
	s := &machine{w: w, index: i, name: name, dir: filepath.Join(w.dir, name), api: w.connect(name, w.token())}
	s.mu.conditions = map[*condition]struct{}{}
	s.mu.changed = make(chan struct{})
	s.mu.now = s.newProcess()
	for _, dir := range []string{s.dataDir(), s.sideDir()} {
		s.disks.Set = append(s.disks.Set, simdisk.New(dir, simdisk.Options{WriteTime: writeTime, SyncTime: writeTime / 2, Turn: i, Volatile: true}))
	}
	s.disk(baddisk.Data).Resize(s.diskSize(baddisk.Data))
	s.check(s.formatLocked())
	return s
}

// formatLocked empties the disks, and gives a server new stores.
func (s *machine) formatLocked() (err error) {
	s.mu.stores++
	for _, d := range s.disks.Set {
		err = errors.Join(err, d.Bypass(func() error { return errors.Join(os.RemoveAll(d.Dir()), os.MkdirAll(d.Dir(), 0o700)) }))
	}
	if s.isClient() {
		return err
	}
	for _, p := range s.w.config.Partitions() {
		id := store.Identity{
			Cluster: "test", ClusterID: clusterID, Node: s.name, NodeID: "node-" + s.name,
			StoreID: fmt.Sprintf("store-%s-%s-%d", s.name, p, s.mu.stores),
		}
		if s.w.discovers() {
			id.ClusterID = ""
		}
		dir := s.storeDir(p)
		err = errors.Join(err, s.disks.Of(dir).Bypass(func() error { return store.Create(dir, id) }))
	}
	return err
}

// check records an error of the simulator itself.
func (s *machine) check(err error) {
	if err != nil {
		s.w.Fail("simulating %s: %v", s.name, err)
	}
}

func (s *machine) disk(d baddisk.Disk) *simdisk.Disk {
	return s.disks.Set[slices.Index(baddisk.Disks, d)]
}

// dirs returns the directory that the engine is configured with on each disk.
func (s *machine) dirs() map[baddisk.Disk]string {
	dirs := map[baddisk.Disk]string{baddisk.Data: s.dataDir(), baddisk.Side: s.sideDir()}
	if s.w.config.TwoStores {
		dirs[baddisk.Side] = s.storeDir("p2")
	}
	return dirs
}

func (s *machine) isClient() bool { return s.index >= maxServers }

func (s *machine) dataDir() string { return filepath.Join(s.dir, "data") }
func (s *machine) sideDir() string { return filepath.Join(s.dir, "side") }

// storeDir puts a second store on the side disk, so that the two logs fail over to each other's disks.
func (s *machine) storeDir(partition string) string {
	if partition != "default" {
		return filepath.Join(s.sideDir(), partition)
	}
	return s.dataDir()
}

func (s *machine) raftDir(partition string) string {
	return filepath.Join(s.storeDir(partition), "raft", partition)
}

// reload gives the node a new list of servers.
func (s *machine) reload(list []node.Server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.list = list
	s.reloadLocked()
}

func (s *machine) reloadLocked() {
	if n, ok := s.mu.now.program.(*node.Node); ok && !s.w.discovers() {
		if err := n.SetServers(s.mu.list); err != nil {
			s.w.Fail("%s: %v", s.name, err)
		}
	}
}

// running returns the engine of a server, or nil unless it is serving.
func (s *machine) running() *node.Node {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, _ := s.mu.now.program.(*node.Node)
	return n
}

// beforeStart schedules a change to the directory of a server that is kept down. It runs with s.mu held.
func (s *machine) beforeStart(change func() error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.prepare = append(s.mu.prepare, change)
}
