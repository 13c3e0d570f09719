// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/applied"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftlog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// Options configure a replica.
type Options struct {
	Node     string
	Address  string      // of the server port, as other servers dial it
	Log      *stores.Log // Shutdown closes it
	Endpoint *peernet.Endpoint
	Timing   contract.Timing
	LogStore options.RaftLogStore
	// Quota is shared by the partitions of a node; nil is unlimited. Memory is the partition's share of the node's memory,
	// or 0 if that is unknown.
	Quota  *admission.Quota
	Memory int64
	// TimeOfDay is the clock for the times in log entries; time.Now by default.
	TimeOfDay func() time.Time
	// RetryWindow is how long a request waits for a leader and is retried across elections.
	RetryWindow time.Duration
	// Origin identifies this process in the IDs of its writes. It must be random and not 0.
	Origin uint64
	// Default is the replica of the default partition, which holds settings and ACLs; nil for that replica itself.
	Default *Replica
	// OnSettings receives the cluster's settings when they change. It is set for the default partition only.
	OnSettings func(kv.Settings)
	// OnWrite receives the latency of each write, and OnFail the first background failure. None of the three may block.
	OnWrite func(time.Duration)
	OnFail  func(error)
	// Author returns the sender of the request that a context belongs to. Without a node, it is this one. It may be nil.
	Author func(context.Context) kv.Author
	// OnCorrupt receives every error of a read that found a corrupt file. It must not block, and may be nil.
	OnCorrupt func(error)
	// DamagedFile returns the path of a file that is not repaired yet, or the empty string. It must not block, and may be nil.
	DamagedFile func() string
	Logger      hclog.Logger
}

// A Replica is this server's member of one raft group. It implements feature.Replica.
type Replica struct {
	opts    Options
	name    string
	log     hclog.Logger
	stats   *stats
	started time.Time

	machine   *kv.StateMachine
	snapshots *raftlog.Snapshots
	compactor *raftlog.Compactor
	floor     raftnet.VoteFloor
	applied   *applied.Tracker
	hooks     hooks
	checker   Checker

	// Start sets these before running.
	id          string
	peers       Peers
	checkpoints *raftlog.Checkpoints // nil without verification
	trans       *raftnet.Transport
	votes       *raftnet.Votes
	rpc         *leaderRPC
	raft        *raft.Raft
	running     raftnet.Handle
	guard       atomic.Pointer[raftlog.Guard]

	coalescer *coalescer
	confirmer *confirmer
	window    *forward.Window
	calls     forward.Calls
	// catalogReads has the requests for the index of the leader's catalog, for the modes Default and Consistent.
	catalogReads struct{ leader, consistent memo.Rounds[catalogRead] }
	keyReads     keyReads
	largeReads   largeReads
	claims       claimQueue
	operations   chan struct{} // has an element for each unfinished operation of WaitFor; never closed

	fresh       freshness
	settings    atomic.Uint64          // the index of the settings that were last published
	leaderLevel atomic.Uint64          // the format level that a leader last reported
	quarantined atomic.Pointer[string] // the reason
	failure     atomic.Pointer[error]

	leaderInfo leaderTracker
	troubles   troubles

	transfers   chan *transferRequest // TransferLeader → the watchdog; unbuffered; never closed
	writing     chan struct{}         // armWatchdog → the watchdog; depth 1; never closed
	deferWrites atomic.Bool           // a transfer is waiting for its target to catch up or be elected

	// Shutdown signals these in the order of their declaration.
	stopping     atomic.Bool
	tasks        tasks
	stopped      chan struct{} // fails waiting requests
	ctx          context.Context
	cancel       context.CancelFunc
	conns        peernet.ConnSet // accepted for forwarding and calls
	starting     chan struct{}   // held by Start, and by Shutdown from then on; depth 1; never closed
	raftStopping chan struct{}   // raft was told to shut down
	raftStopped  chan struct{}   // raft has shut down
}

var _ feature.Replica = (*Replica)(nil)

// New returns a replica that refuses requests until Start. The caller must call Shutdown.
func New(o Options, snapshots *raftlog.Snapshots) *Replica {
	name := o.Log.Partition
	if o.Quota == nil {
		o.Quota = admission.NewQuota(0, o.Logger)
	}
	if o.TimeOfDay == nil {
		o.TimeOfDay = time.Now
	}
	r := &Replica{
		opts: o, name: name, log: o.Logger.With("partition", name), stats: newStats(telemetry.Process(), name), started: time.Now(),
		machine: kv.New(), snapshots: snapshots, window: forward.NewWindow(),
		stopped: make(chan struct{}), starting: make(chan struct{}, 1), raftStopping: make(chan struct{}), raftStopped: make(chan struct{}),
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.compactor = raftlog.NewCompactor(o.Log.Dir, o.Log, snapshots, func() int64 {
		return r.machine.Bytes() + r.machine.LoadBytes() + r.machine.StageBytes() + r.machine.History().Usage().Bytes
	}, r.log)
	if o.Endpoint != nil {
		r.running.Locate = o.Endpoint.Address
	}
	r.applied = applied.NewTracker(&r.running)
	r.claims.init(o.Quota.Add(r.machine, r.askPrefixReport))
	r.fresh.init(r.leaderLossTimeout())
	r.transfers = make(chan *transferRequest)
	r.operations = make(chan struct{}, maxOperations)
	r.writing = make(chan struct{}, 1)
	r.confirmer = &confirmer{r: r}
	r.coalescer = newCoalescer(func(data []byte) raft.ApplyFuture { return r.raft.Apply(data, 0) }, newPacing(&o, r.QuorumRoundTrip), r.stats)
	r.coalescer.timeOfDay = o.TimeOfDay
	r.coalescer.header = r.machine.AppendHeader
	r.tasks.init()
	r.leaderInfo.init(func(term uint64) feature.Leader { return &leadership{r, term} })
	return r
}

// Name returns the name of the partition.
func (r *Replica) Name() string { return r.name }

// State implements feature.Replica.
func (r *Replica) State() *kv.StateMachine { return r.machine }

// Log returns the raft log.
func (r *Replica) Log() *stores.Log { return r.opts.Log }

// Snapshots returns the store of raft's snapshots.
func (r *Replica) Snapshots() raft.SnapshotStore { return r.snapshots }

// Logger returns the partition's logger.
func (r *Replica) Logger() hclog.Logger { return r.log }

// Context is canceled when the replica shuts down.
func (r *Replica) Context() context.Context { return r.ctx }

// VoteFloor restricts this server's votes. It allows none until it is set.
func (r *Replica) VoteFloor() *raftnet.VoteFloor { return &r.floor }

// Raft returns the raft instance, for packages membership and statehash.
func (r *Replica) Raft() *raftnet.Handle { return &r.running }

// Running reports whether Start has succeeded.
func (r *Replica) Running() bool { return r.running.Load() != nil }

// ID returns the server ID. The replica must be running.
func (r *Replica) ID() string { return r.id }

// Transport returns raft's transport. The replica must be running.
func (r *Replica) Transport() *raftnet.Transport { return r.trans }

// QuorumRoundTrip returns how long the network took to reach a majority when this server last led, or 0.
func (r *Replica) QuorumRoundTrip() time.Duration {
	if !r.Running() {
		return 0
	}
	return r.trans.QuorumRoundTrip()
}

// Checkpoints returns the log verifier, or nil if it is disabled. The replica must be running.
func (r *Replica) Checkpoints() *raftlog.Checkpoints { return r.checkpoints }

// link returns the forwarding link to a peer, or nil during shutdown.
func (r *Replica) link(to peernet.Peer) *forward.Link {
	return r.tasks.link(r.ctx, to, func() *forward.Link {
		dial := func(ctx context.Context) (net.Conn, error) { return r.opts.Endpoint.Dial(ctx, to, peernet.KindForward) }
		return forward.NewLink(dial, r.log.With("peer", to.Addr))
	})
}

// Spawn runs fn in a goroutine that Shutdown waits for. During shutdown it returns false instead.
func (r *Replica) Spawn(fn func()) bool { return r.tasks.spawn(fn) }

// Fail records the first background failure, which stops the node.
func (r *Replica) Fail(err error) {
	err = fmt.Errorf("partition %q: %w", r.name, err)
	if r.failure.CompareAndSwap(nil, &err) {
		r.opts.OnFail(err)
	}
}

// failAndBlock is Fail for raft's main loop, which must not continue. It returns once raft was told to shut down.
func (r *Replica) failAndBlock(err error) {
	r.Fail(err)
	<-r.raftStopping
}

// checkSettings logs and publishes a change of the cluster's settings.
func (r *Replica) checkSettings() {
	s := r.machine.Settings()
	if s.Index == r.settings.Load() {
		return
	}
	r.settings.Store(s.Index)
	r.log.Info("the cluster's settings changed", "index", s.Index, "set", settings.Abbreviated(s.Set))
	r.publishSettings()
}
