// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/store"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// server is a machine and the process that is kept running on it: a server or a client node.
//
// The store's identity and raft's snapshots are files of the operating system. A crash preserves them.
type server struct {
	w        *world
	index    int // in world.all
	name     string
	dir      string        // has a directory for each of its two disks
	api      *api.Client   // the operator's
	security node.Security // nil without TLS

	removed    atomic.Bool  // the operator has requested its removal, so it may exit
	abandoned  atomic.Bool  // a recovery has excluded it, so it must exit
	rejected   atomic.Bool  // it has exited for one of these reasons
	recoveries atomic.Int64 // how many recoveries its log descends from
	// onSnapshot is called once, after a snapshot is stored and before raft truncates the log or restores from it.
	onSnapshot atomic.Pointer[func(partition string)]

	mu struct {
		sync.Mutex // never held while waiting for virtual time
		now        *process
		list       []node.Server  // in its configuration file
		stores     int            // number of times the stores were created
		prepare    []func() error // changes to its directory before the next start
		down       int            // number of faults that keep it down
		conditions map[*condition]struct{}
		well       time.Time     // when the last condition ended
		impaired   time.Time     // when the last condition other than slowness ended
		damaged    damages       // files that were damaged, until the server has recovered
		changed    chan struct{} // closed and replaced when down changes
	}
}

// program is a *node.Node or a *node.Client.
type program interface {
	Done() <-chan struct{}
	Wait() error
	Leave(context.Context) error
	Shutdown(context.Context) error
}

// process is one run of a program.
type process struct {
	server *server
	disks  *disks
	port   *virtual.Port
	asked  chan bool     // capacity 1: requests a graceful stop; true means leave first
	dead   chan struct{} // closed when the process is killed or loses power
	rafts  sync.Map      // partition → *raft.Raft

	// Guarded by server.mu.
	launched bool      // it may have written to the server's directory
	program  program   // nil unless it is serving
	since    time.Time // when program last changed
}

func (p *process) killed() bool {
	select {
	case <-p.dead:
		return true
	default:
		return false
	}
}

func (s *server) isClient() bool { return s.index >= maxServers }

func (s *server) dataDir() string { return filepath.Join(s.dir, "data") }
func (s *server) sideDir() string { return filepath.Join(s.dir, "side") }

// storeDir puts a second store on the side disk, so that the two logs fail over to each other's disks.
func (s *server) storeDir(partition string) string {
	if partition != "default" {
		return filepath.Join(s.sideDir(), partition)
	}
	return s.dataDir()
}

func (s *server) raftDir(partition string) string {
	return filepath.Join(s.storeDir(partition), "raft", partition)
}

// nodeNames has a letter for each server and client node.
const nodeNames = "abcdexy"

// host returns the IP address of a machine. Host names are avoided because gossip would resolve them in the real DNS.
func host(name string) string { return "127.0.1." + strconv.Itoa(strings.Index(nodeNames, name)+1) }

// address is a server's address on the network.
func address(name string) string { return host(name) + ":8300" }

const dnsPort = 8600

func dnsAddress(host string) string { return net.JoinHostPort(host, strconv.Itoa(dnsPort)) }

// newNetwork connects all machines.
func newNetwork(hop time.Duration) *virtual.Network {
	ips := map[string]string{}
	for name := range strings.SplitSeq(nodeNames, "") {
		ips[name] = host(name)
	}
	return virtual.NewNetwork(hop, ips)
}

func newServer(w *world, i int) (*server, error) {
	name := nodeNames[i : i+1]
	s := &server{w: w, index: i, name: name, dir: filepath.Join(w.dir, name), api: w.connect(name, w.token())}
	s.mu.conditions = map[*condition]struct{}{}
	s.mu.changed = make(chan struct{})
	s.mu.list = serverList(strings.Split(nodeNames[:w.servers], ""))
	s.mu.now = s.newProcess(s.emptyDisks())
	if err := os.MkdirAll(s.sideDir(), 0o700); err != nil || s.isClient() {
		return s, err
	}
	return s, s.createStoresLocked()
}

func serverList(names []string) (list []node.Server) {
	for _, name := range names {
		list = append(list, node.Server{Name: name, Address: address(name), Voter: true})
	}
	return list
}

// createStoresLocked replaces the stores with empty ones.
func (s *server) createStoresLocked() error {
	s.mu.stores++
	var err error
	for _, p := range s.w.partitionNames() {
		err = errors.Join(err, os.RemoveAll(s.storeDir(p)), store.Create(s.storeDir(p), store.Identity{
			Cluster: "test", ClusterID: clusterID, Node: s.name, NodeID: "node-" + s.name, StoreID: fmt.Sprintf("store-%s-%s-%d", s.name, p, s.mu.stores),
		}))
	}
	return err
}

func (s *server) emptyDisks() *vfstest.Mem {
	dirs := []string{s.sideDir()}
	for _, p := range s.w.partitionNames() {
		dirs = append(dirs, s.raftDir(p))
	}
	return vfstest.NewMem(dirs...)
}

const clusterID = "5f1d3c52-0000-4000-8000-000000000001"

func (s *server) newProcess(mem *vfstest.Mem) *process {
	return &process{server: s, disks: newDisks(mem, s.w.skipSyncs), port: s.w.net.Attach(s.name), since: time.Now(), asked: make(chan bool, 1), dead: make(chan struct{})}
}

func (s *server) config(p *process) node.Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	cfg := node.Config{
		Cluster: "test", ClusterID: clusterID, Node: s.name, NodeID: "node-" + s.name,
		AdvertiseAddress: address(s.name), Network: p.port, ListenHTTP: p.port.Listen, Security: s.security,
		Logger: &logger{Logger: hclog.NewNullLogger(), process: p},
	}
	if s.w.gossip {
		cfg.Gossip = &node.Gossip{}
	}
	if s.isClient() {
		cfg.DNSAddress, cfg.ListenDNS = dnsAddress("127.0.0.1"), p.port.Listen
		for _, to := range s.mu.list {
			cfg.Gossip.Join = append(cfg.Gossip.Join, to.Address)
		}
		return cfg
	}
	cfg.Servers, cfg.Disks, cfg.Timing = s.mu.list, p.disks, s.w.timing(s.index)
	cfg.Locality, cfg.LeaderPlacement.PreferredLocality = locality(s.index), s.w.preferred
	cfg.RaftLogStore.Verification = options.Verification{Enabled: true, Interval: "10s"}
	for _, name := range s.w.partitionNames() {
		cfg.Stores = append(cfg.Stores, node.Store{Path: s.storeDir(name)})
	}
	if s.w.side {
		cfg.Failover = node.Failover{Mode: node.FailoverSideDisk, Path: s.sideDir(), JournalFileSize: 1 << 20, JournalBudget: 64 << 20}
		if s.w.tinyJournal {
			cfg.Failover.JournalFileSize, cfg.Failover.JournalBudget = 256<<10, 4<<20
		}
		if s.w.partitions > 1 {
			cfg.Failover.Mode, cfg.Failover.Path = node.FailoverAmongStores, ""
		}
	}
	if s.w.backups {
		cfg.Backup = options.Backup{Destination: "file://" + s.w.backupDir(), Interval: backupInterval.String(), RetainCount: 2}
	}
	return cfg
}

// reload gives the node a new list of servers.
func (s *server) reload(list []node.Server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.list = list
	s.reloadLocked()
}

func (s *server) reloadLocked() {
	if n, ok := s.mu.now.program.(*node.Node); ok {
		if err := n.SetServers(s.mu.list); err != nil {
			s.w.fail("%s: %v", s.name, err)
		}
	}
}

// running returns the engine of a server, or nil unless it is serving.
func (s *server) running() *node.Node {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, _ := s.mu.now.program.(*node.Node)
	return n
}

func (s *server) setProgram(p *process, n program) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.program, p.since = n, time.Now()
	s.reloadLocked() // the list may have changed during the start
}

// beforeStart schedules a change to the directory of a server that is kept down. It runs with s.mu held.
func (s *server) beforeStart(change func() error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.prepare = append(s.mu.prepare, change)
}

// launch prepares the directory and returns the next process.
func (s *server) launch() *process {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, change := range s.mu.prepare {
		if err := change(); err != nil {
			s.w.fail("%s: %v", s.name, err)
		}
	}
	s.mu.prepare, s.mu.now.launched = nil, true
	return s.mu.now
}

func (s *server) start(p *process) (program, error) {
	if load := s.w.load.Load(); load != nil && !s.abandoned.Load() {
		if s.isDamaged() { // it may set its data aside
			load.Wiped(s.name)
		}
		load.Restarted(s.name)
	}
	if s.isClient() {
		return node.StartClient(s.config(p), s.dir)
	}
	return node.Start(context.Background(), s.config(p))
}

// run runs one process until it exits or stop is closed.
func (s *server) run(stop <-chan struct{}) {
	p := s.launch()
	n, err := s.start(p)
	if err == nil {
		defer s.shutDownDead(n)
		s.w.note("%s: runs", s.name)
		s.setProgram(p, n)
		select {
		case <-p.dead:
		case <-stop:
		case leave := <-p.asked:
			s.setProgram(p, nil)
			s.stop(n, leave)
		case <-n.Done():
			err = n.Wait()
		}
	}
	if err != nil && !p.killed() {
		s.w.note("%s: the engine exited: %v", s.name, err)
		s.w.judgeExit(s, err)
		s.crash()
	}
}

// supervise keeps an engine running, as an agent does, until stop is closed.
func (s *server) supervise(stop <-chan struct{}) {
	for delay := minDelay; s.awaitStartAllowed(stop); {
		began := time.Now()
		s.run(stop)
		if time.Since(began) > longRun {
			delay = minDelay
		}
		select {
		case <-time.After(delay):
		case <-stop:
			return
		}
		delay = min(2*delay, maxDelay)
	}
}

// stop shuts an engine down gracefully and then kills it, as a host agent does. An engine with a disk fault may not
// stop in time, so it is just killed after stopTime. A partial shutdown cannot be simulated in this process, because
// raft panics if the log that it is waiting for is closed.
func (s *server) stop(n program, leave bool) {
	if leave {
		ctx, cancel := context.WithTimeout(context.Background(), leaveTime)
		defer cancel()
		s.w.note("%s: has left: %v", s.name, n.Leave(ctx))
	}
	if s.hasDiskFault() {
		time.Sleep(stopTime)
	} else {
		ctx, cancel := context.WithTimeout(context.Background(), stopTime)
		defer cancel()
		if err := n.Shutdown(ctx); err != nil && !s.hadRecentDiskFault() {
			s.w.fail("%s did not stop gracefully: %v", s.name, err)
		}
	}
	s.crash()
}

// leaveTime is the timeout of /v1/agent/leave.
const leaveTime = 15 * time.Second

// These values match those of the host agent in hostagent/supervise.
const (
	minDelay = 200 * time.Millisecond
	maxDelay = 10 * time.Second
	longRun  = 20 * time.Second
	stopTime = 8 * time.Second
)

// awaitStartAllowed waits until no fault keeps the server down. It returns false if stop is closed.
func (s *server) awaitStartAllowed(stop <-chan struct{}) bool {
	for {
		s.mu.Lock()
		down, changed := s.mu.down, s.mu.changed
		s.mu.Unlock()
		select {
		case <-stop:
			return false
		default:
		}
		if down == 0 {
			return true
		}
		select {
		case <-changed:
		case <-stop:
			return false
		}
	}
}

// shutDownDead shuts down the goroutines of a dead simulated process, which cannot be killed like a real one. They can write
// only to disks that are no longer in use.
func (s *server) shutDownDead(n program) {
	ctx, cancel := context.WithTimeout(context.Background(), stopTime)
	defer cancel()
	if err := n.Shutdown(ctx); err != nil {
		s.w.count("dead engines that were left behind") // not a finding: a real process would be gone
	}
}

// crash kills the process. Everything that it wrote is preserved.
func (s *server) crash() { s.end((*vfstest.Mem).KillClone, false) }

// powerCut returns a fault that turns a machine off. policy decides what remains of unsynced writes.
func powerCut(policy vfstest.Policy) func(*server) {
	return func(s *server) { s.end(func(m *vfstest.Mem) *vfstest.Mem { return m.CrashClone(policy) }, true) }
}

// end kills the process. keep returns what remains of its disks.
func (s *server) end(keep func(*vfstest.Mem) *vfstest.Mem, power bool) {
	s.w.still <- struct{}{}
	defer func() { <-s.w.still }()
	synctest.Wait() // ensures that no goroutine is in the middle of a file operation
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.mu.now
	if p.launched { // its goroutines keep writing until they are shut down, so the next process starts from a copy
		left := fmt.Sprintf("%s.%d", s.dir, s.w.copies.Add(1))
		if err := os.CopyFS(left, os.DirFS(s.dir)); err != nil {
			s.w.fail("%s: %v", s.name, err)
		}
		s.mu.prepare = slices.Insert(s.mu.prepare, 0, func() error { return errors.Join(os.RemoveAll(s.dir), os.Rename(left, s.dir)) })
	}
	mem := keep(p.disks.mem)
	close(p.dead)
	p.port.Die(power)
	s.mu.now = s.newProcess(mem)
	for c := range s.mu.conditions {
		c.end() // unblocks the calls of the dead process
		c.end = c.begin(s.mu.now.disks)
	}
}

// terminate requests a graceful stop of the process.
func (s *server) terminate() { s.requestStop(false) }

// leave requests that the node leave the cluster and then stop gracefully.
func (s *server) leave() { s.requestStop(true) }

func (s *server) requestStop(leave bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.mu.now; p.launched && len(p.asked) == 0 {
		p.asked <- leave
	}
}

// stopped reports whether the machine has no process.
func (s *server) stopped() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.mu.now.launched
}

// addDownFaults adds down to the number of faults that keep the server down.
func (s *server) addDownFaults(down int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.down += down
	close(s.mu.changed)
	s.mu.changed = make(chan struct{})
}
