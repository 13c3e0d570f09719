// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/divergence"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/raftlog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/raftnet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/store"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
)

const (
	// logCacheEntries is small because an entry may hold a MiB; a follower
	// that is further behind is served from the log itself.
	logCacheEntries = 128
	// maxAppendEntries bounds one request to a follower that catches up, and
	// is the depth of raft's apply queue.
	maxAppendEntries = 32
)

// partition is one raft group of this node.
//
// Goroutines, all in wg and ended by stopCh or ctx: watchLeader, the watchdog,
// the reaper, compactLog, Run, one per link, and short ones (catchUp, the
// verifier, a handing over). Forwarding
// connections have their own, ended by closing the connections.
type partition struct {
	name    string
	node    string          // its name
	others  others          // servers that the cluster is to have
	self    contract.Server // Name is the server ID; not there before running is
	votes   atomic.Bool     // it is to vote
	leaving atomic.Bool     // it gives up its vote, and is to stop
	dir     string
	log     hclog.Logger
	stats   *partitionStats
	started time.Time
	net     *peernet.Endpoint
	onFail  func(error)

	fresh     freshness
	snapshots raft.SnapshotStore // set before running

	machine *kv.StateMachine
	logs    *stores.Log
	guard   atomic.Pointer[raftlog.Guard] // nil before raft runs
	checks  *raftlog.Checkpoints          // above logs; nil without verification
	trans   *raftnet.Transport
	raft    *raft.Raft
	running raftnet.Handle // raft, and all that run makes, for those who may ask before it is there
	set     *stores.Set

	handOverAfter time.Duration

	// onSettings is told the cluster's settings when they changed; it must not
	// block. Nil but in the partition that holds them.
	onSettings func(kv.Settings)
	// gossip returns the node's pool, or nil without one.
	gossip func() *gossip.Pool

	logState  atomic.Pointer[quorum.State] // of the log, until raft runs
	waiting   atomic.Pointer[string]       // what a server waits for that has no log yet, or no place
	begun     chan struct{}                // closed when raft runs, or will not
	members   *members
	promise   raftnet.VoteFloor
	lineage   lineageTracker
	keeper    *keeper
	carrier   *carrier
	roster    *roster
	registrar *registrar
	delays    delays

	hashes      *stateHashes
	quarantined atomic.Pointer[divergence.Quarantine] // set at most once

	compactor *raftlog.Compactor
	co        *coalescer
	verify    *verifier
	window    *forward.Window
	calls     forward.Calls
	leaseTime time.Duration
	settings  atomic.Uint64 // index of the settings that were noticed

	view   atomic.Pointer[leaderView]
	viewMu sync.Mutex    // one writer of view at a time
	heard  chan struct{} // the transport → watchLeader: somebody leads a newer term; depth 1; never closed
	// handingOver: leadership is being given away; no view is ready any more.
	// Guarded by viewMu.
	handingOver bool
	catching    atomic.Bool // catchUp runs

	ctx      context.Context // ends the links
	cancel   context.CancelFunc
	ending   chan struct{} // closed by shutdown: raft was told to end
	stopCh   chan struct{} // closed by shutdown, when raft has ended: ends watchLeader and the reaper
	stopped  chan struct{} // closed by shutdown: ends waiting calls
	stopping atomic.Bool
	conns    peernet.ConnSet // forwarding connections that peers made
	failure  atomic.Pointer[error]

	mu struct {
		sync.Mutex
		links  map[peernet.Peer]*forward.Link
		closed bool
	}
	wg sync.WaitGroup
}

// openPartition opens the log of the i-th store's partition and starts its
// raft group.
func (n *Node) openPartition(ctx context.Context, clock *stores.Deadline, i int) (*partition, error) {
	logs, err := n.set.OpenLog(ctx, clock, i)
	if err != nil {
		n.held.Store(errors.Is(err, failover.ErrHung))
		return nil, fmt.Errorf("partition %q in %s: %w", PartitionName(i), filepath.Join(n.cfg.Stores[i].Path, "raft", PartitionName(i)), err)
	}
	cfg, name := &n.cfg, logs.Partition
	p := &partition{
		logs: logs,
		name: name, node: cfg.Node, heard: make(chan struct{}, 1), begun: make(chan struct{}), dir: logs.Dir, log: cfg.Logger.With("partition", name),
		stats: newStats(telemetry.Process(), name, &n.writes), started: time.Now(), net: n.mux.Endpoint(name), onFail: n.fail,
		machine: kv.New(), window: forward.NewWindow(), leaseTime: cfg.Timing.LeaderLeaseTimeout, set: n.set,
		handOverAfter: cfg.Timing.HandOverAfter,
		gossip:        n.Gossip,
		ending:        make(chan struct{}), stopCh: make(chan struct{}), stopped: make(chan struct{}),
	}
	if i == 0 {
		p.onSettings = n.set.Apply
	}
	var all []contract.Server
	for _, s := range cfg.Servers {
		if s.Name == cfg.Node {
			p.self = s
			p.votes.Store(s.Voter)
		} else {
			all = append(all, s)
		}
	}
	p.others.set(all)
	p.fresh.init(cfg)
	p.verify = &verifier{p: p}
	p.hashes = newStateHashes(p, cfg)
	p.compactor = raftlog.NewCompactor(p.dir, logs.QuerySize, p.log)
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.mu.links = make(map[peernet.Peer]*forward.Link)
	p.view.Store(&leaderView{changed: make(chan struct{})})
	p.co = newCoalescer(func(data []byte) raft.ApplyFuture { return p.raft.Apply(data, 0) }, cfg.Timing.EntriesInFlight, p.stats)
	if err = clock.Extend(store.ReadTime(logs.StorePath), func() error { return p.start(logs, cfg) }); err != nil {
		closing, cancel := clock.Context(ctx)
		defer cancel()
		err = errors.Join(err, logs.Close(closing))
		p.cancel()
		if errors.Is(err, failover.ErrHung) {
			n.held.Store(true) // what hangs still has the store's files
		}
		return nil, fmt.Errorf("partition %q in %s: %w", name, p.dir, err)
	}
	return p, nil
}

// start gives the partition its raft group over the open log, which stays the
// caller's where it fails. A server without a log may have to wait for the others
// first, and does so in the background.
func (p *partition) start(st *stores.Log, cfg *Config) error {
	snaps, err := raftlog.OpenSnapshots(p.dir, p.log)
	if err != nil {
		return err
	}
	state, err := p.stateOfLog(st, snaps)
	if err != nil {
		return err
	}
	if cfg.Joins && state == quorum.Blank {
		state = quorum.Lost // which waits for a server that has one
	}
	if err := p.lineage.load(p); err != nil {
		return err
	}
	p.net.Guard(&p.lineage.Fence)
	p.setState(state)
	p.fresh.startedBlank = state != quorum.Begun
	p.net.Handle(peernet.KindHello, p.node, p.acceptHello)
	if quarantined, err := p.hashes.loadQuarantine(cmp.Or(st.Identity.ServerID, p.node)); quarantined || err != nil {
		close(p.begun)
		return err
	}
	if state != quorum.Begun && len(p.others.all()) > 0 {
		go func() {
			defer close(p.begun)
			if err := p.begin(p.ctx, st, cfg, snaps); err != nil && p.ctx.Err() == nil {
				p.fail(err)
			}
		}()
		return nil
	}
	defer close(p.begun)
	if state != quorum.Begun {
		return p.begin(p.ctx, st, cfg, snaps)
	}
	if st.Identity.ServerID == "" {
		if err := store.MarkBootstrapped(st.StorePath, p.name); err != nil {
			return err
		}
	}
	return p.run(cfg, snaps, cmp.Or(st.Identity.ServerID, p.node))
}

func (p *partition) acceptForward(conn net.Conn, from string) {
	tracked, ok := p.conns.Add(conn)
	if !ok {
		return
	}
	if !p.spawn(func() {
		if err := forward.Serve(tracked, p); err != nil {
			p.log.Debug("a forwarding connection failed", "from", from, "error", err)
		}
	}) {
		_ = tracked.Close()
	}
}

// link returns the way to a peer, nil while stopping.
func (p *partition) link(to peernet.Peer) *forward.Link {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.mu.links[to]
	if l == nil && !p.mu.closed {
		l = forward.NewLink(func(ctx context.Context) (net.Conn, error) {
			return p.net.Dial(ctx, to, peernet.KindForward)
		}, p.log.With("peer", to.Addr))
		p.mu.links[to] = l
		p.wg.Go(func() { l.Run(p.ctx) })
	}
	return l
}

// spawn runs fn in a goroutine of the partition; false while stopping.
func (p *partition) spawn(fn func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.closed {
		return false
	}
	p.wg.Go(fn)
	return true
}

// fail makes a background failure stick and ends the node.
func (p *partition) fail(err error) {
	err = fmt.Errorf("partition %q: %w", p.name, err)
	if p.failure.CompareAndSwap(nil, &err) {
		p.onFail(err)
	}
}

// failForGood is fail for raft's main loop, which goes no further: it returns
// once raft was told to end.
func (p *partition) failForGood(err error) {
	p.fail(err)
	<-p.ending
}

// noticeHeard wakes watchLeader.
func (p *partition) noticeHeard() {
	select {
	case p.heard <- struct{}{}:
	default:
	}
}

// noticeSettings logs a change of the cluster's settings.
func (p *partition) noticeSettings() {
	s := p.machine.Settings()
	if s.Index == p.settings.Load() {
		return
	}
	p.settings.Store(s.Index)
	p.log.Info("the cluster's settings changed", "index", s.Index, "set", s.Set)
	p.publishSettings()
}

// handOver stops serving reads and gives leadership away, where this node has
// it and somebody else could: clients of other nodes then wait for
// milliseconds and not for an election.
func (p *partition) handOver(ctx context.Context) {
	p.viewMu.Lock()
	p.handingOver = true
	v := p.view.Load()
	if v.self {
		// The next leader may be elected while this one still believes in its
		// lease: a transfer does not wait for it to end.
		p.publishLocked(&leaderView{addr: v.addr, id: v.id, term: v.term, self: true})
	}
	p.viewMu.Unlock()
	if !v.self || len(p.others.all()) == 0 || p.failure.Load() != nil {
		return
	}
	done := make(chan error, 1)
	p.spawn(func() { done <- p.answer(p.raft.LeadershipTransfer()) })
	select {
	case err := <-done:
		if err != nil {
			p.log.Warn("leadership could not be handed over: there will be an election", "error", err)
		}
	case <-ctx.Done():
	}
}

// handOverTime is how long a shutdown waits for another server to take over:
// while the log hangs raft does not answer.
const handOverTime = 2 * time.Second

// shutdown stops the partition. The order:
//
//  1. leadership is handed over, reads and new writes end;
//  2. waiting calls, links and forwarding connections end;
//  3. raft stops, its connections are closed;
//  4. goroutines end; verification ends, then the log is closed.
//
// While a disk hangs, 3 and 4 do; after ctx they are left behind, and the
// process's end is what ends them.
func (p *partition) shutdown(ctx context.Context) error {
	handing, cancel := context.WithTimeout(ctx, handOverTime)
	p.handOver(handing)
	cancel()
	p.stopping.Store(true)
	p.mu.Lock()
	p.mu.closed = true
	p.mu.Unlock()
	p.co.close()
	close(p.stopped)
	p.cancel()
	p.conns.Close()
	done := make(chan error, 1)
	go func() {
		<-p.begun // ends with p.ctx
		var err error
		if r := p.running.Load(); r != nil {
			f := r.Shutdown()
			close(p.ending)
			_ = p.trans.Close() // always nil
			err = f.Error()
		}
		close(p.stopCh)
		p.wg.Wait()
		done <- errors.Join(err, p.checks.Close(), p.logs.Close(ctx))
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("partition %q did not stop in time: does its disk hang? %w", p.name, ctx.Err())
	}
}

func (p *partition) acceptAppends(conn net.Conn, from string) {
	if !p.spawn(func() {
		if err := p.trans.ServeAppends(conn); errors.Is(err, peernet.ErrFrame) {
			p.log.Error("an append was damaged on its way: the leader sends it again", "from", from, "error", err)
		}
	}) {
		_ = conn.Close() // the partition stops
	}
}

// sever closes every connection of the partition.
func (p *partition) sever() {
	p.conns.Close()
	p.cancel()
	if p.running.Load() != nil {
		_ = p.trans.Close()
	}
}
