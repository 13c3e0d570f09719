// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/blockdev"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/certs"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/diskspeed"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/iotimeout"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/status"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/supervise"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enginebinary"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/filelock"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// Timeouts and intervals.
const (
	stopBound          = 10 * time.Second       // for the engine to stop before it is killed
	diskBound          = 5 * time.Second        // for creating a directory
	inspectTimeout     = 500 * time.Millisecond // for inspecting a directory for the status
	engineQueryTimeout = 700 * time.Millisecond // for a request to the engine's API
	startBound         = 10 * time.Second       // for the API to respond after a requested start
	retryInterval      = 5 * time.Second        // between convergences while problems persist
	maxRetryInterval   = 30 * time.Second       // the maximum backoff in systemd mode
	renewAfter         = time.Hour              // between checks of the certificate's age
	turnBound          = 20 * time.Second       // for a mutating request to acquire the turn
	convergenceWait    = 10 * time.Second       // how long a request waits for its convergence
	closeBound         = 2 * time.Second        // for in-flight requests at shutdown
	headerBound        = 10 * time.Second
)

// Options configures an agent.
type Options struct {
	Dir     string // the node directory; created if missing
	Socket  string // defaults to agent.sock in Dir
	Binary  string // the binary that the engine is started from
	Version string
	// Systemd makes the agent manage a dedicated host: it discovers, formats and mounts disks, writes units, and runs
	// the engine as a unit under a separate user. It requires root.
	Systemd bool
	// LogFile is the agent's log file in systemd mode, or empty for the journal. It is preserved in the agent's unit,
	// and is rotated.
	LogFile string
	Logger  hclog.Logger
	// LogProblems reports the problems of Logger's output, for the status. It must not block, and may be nil.
	LogProblems interface{ Problems() []api.Problem }
}

// A supervisor keeps the engine in its desired state and never runs two engines. Package supervise implements it for a
// child process and for a systemd unit.
type supervisor interface {
	// Run supervises until ctx is done. It leaves the engine running.
	Run(ctx context.Context)
	State() supervise.State
	// Until blocks until the state satisfies ok.
	Until(ctx context.Context, ok func(supervise.State) bool) error
	// SetReady records whether the engine's prerequisites are met. Retry signals that the cause of a failure may have
	// been fixed.
	SetReady(ready bool)
	Retry()
	// Start, Stop and Restart persist the desired state. Stop returns when the engine has exited.
	Start() error
	Stop(ctx context.Context) error
	Restart() error
	// Hangup makes a running engine read its configuration again.
	Hangup() error
}

// Agent is the agent of one node. It implements agentapi.Backend.
type Agent struct {
	opts    Options
	log     hclog.Logger
	started time.Time
	sup     supervisor
	dirs    *status.Dirs   // inspects the store directories
	side    *status.Dirs   // inspects the side disk and backup directories
	disks   status.Bounded // applies timeouts to disk operations, keyed by path or allDisksKey
	growth  growth

	certs    *certs.Manager
	speed    *diskspeed.Meter
	program  *enginebinary.Program // the engine's binary
	applying applying
	soaking  soaking
	sum      func() string // SHA-256 of the agent's binary
	token    sync.Mutex    // held while creating the engine's token
	judging  sync.Mutex    // held from an engine restart until a new binary is evaluated
	trial    trialClock    // guarded by judging
	// unlocked reports a failure to lock the binary in memory. It is set before the agent serves.
	unlocked []agentapi.Problem
	// otherProgram, added and lastToken cache the parts of the status that are read from the boot disk.
	otherProgram lastKnown[bool]
	added        lastKnown[additions]
	lastToken    lastKnown[agentapi.EngineToken]
	// timeouts caches what is read from sys, which is /sys.
	timeouts lastKnown[[]iotimeout.Pair]
	sys      fs.FS
	// turn is a one-token semaphore that serializes changes to the node. It is acquired before mu, and never closed.
	turn chan struct{}
	// due wakes the convergence loop when mu.next is set. One buffered token is enough. It is never closed.
	due chan struct{}
	// reconciled wakes the loop that reports findings after a convergence. One buffered token is enough. It is never closed.
	reconciled chan struct{}
	// converged is closed by the convergence loop after its first round.
	converged chan struct{}
	mu        struct {
		sync.Mutex
		next, now   *convergence   // requested, and in progress
		spec        *agentapi.Spec // replaced, never mutated
		gossipKey   string         // the gossip key that belongs to spec
		dnsToken    string         // the DNS token that belongs to spec
		stores      storesRecord
		hash        string         // hash of the current configuration
		written     *agentapi.Spec // the spec in engine.json, which the next engine starts with
		convert     bool           // engine.json requests a log conversion
		configs     configsRecord
		unit        unitRecord // the engine's unit
		ran         engineRun
		problems    []agentapi.Problem
		refused     *agentapi.Problem // why a new binary was rolled back
		steps       provisioning
		undelivered undelivered
		// retryPending is set if the last convergence left work to retry. left counts the consecutive convergences that did,
		// and ended is when the last one finished.
		retryPending bool
		left         int
		ended        time.Time
		// changed is set when the spec is new, and reload when a running engine must reload part of it. The next
		// convergence handles both.
		changed, reload bool
	}
}

// Run runs an agent until ctx is done. It leaves the engine running.
func Run(ctx context.Context, opts Options) (err error) {
	if err := os.MkdirAll(opts.Dir, 0o700); err != nil {
		return fmt.Errorf("create the node directory: %w", err)
	}
	if opts.Socket == "" {
		opts.Socket = filepath.Join(opts.Dir, SocketName)
	}
	held, err := nodedir.Lock(opts.Dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, filelock.Unlock(held)) }()
	a, err := open(ctx, opts)
	if err != nil {
		return err
	}
	resident, release := context.WithCancel(ctx)
	defer release()
	a.stayResident(resident)
	if err := os.MkdirAll(filepath.Dir(opts.Socket), 0o700); err != nil {
		return fmt.Errorf("create the socket directory: %w", err)
	}
	l, err := agentapi.Listen(opts.Socket)
	if err != nil {
		return err
	}
	defer func() {
		_ = l.Close()              // already closed if the server was started
		_ = os.Remove(opts.Socket) // on failure, the next agent removes it
	}()
	if err := nodedir.WriteProcess(opts.Dir, opts.Binary, opts.Version, opts.Socket, a.started); err != nil {
		return err
	}

	// At shutdown, requests drain before the loops stop. The loops have their own context because an in-flight stop
	// request depends on one of them.
	looping, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var loops sync.WaitGroup
	defer loops.Wait()
	defer cancel()
	if a.hasObserverSocket() { // the node works without observers, so a failure is not fatal
		if readOnly, err := a.listenForObservers(); err != nil {
			a.log.Error("observers cannot be served", "error", err)
		} else {
			_ = a.admitObservers(a.currentSpec()) // the convergence repeats it, and reports a failure
			loops.Go(func() { a.serveObservers(looping, readOnly) })
		}
	}
	loops.Go(func() { a.sup.Run(looping) })
	loops.Go(func() { a.keepConverging(looping) })
	loops.Go(func() { a.keepReporting(looping) })
	srv := &http.Server{Handler: agentapi.Handler(a), ReadHeaderTimeout: headerBound, ErrorLog: a.log.StandardLogger(nil)}
	served := make(chan error, 1) // one result
	loops.Go(func() { served <- srv.Serve(l) })
	a.log.Info("agent started", "dir", opts.Dir, "socket", opts.Socket, "version", opts.Version)
	select {
	case err := <-served:
		return fmt.Errorf("serve %s: %w", opts.Socket, err)
	case <-ctx.Done():
	}
	a.log.Info("agent exiting; the engine is not affected")
	bounded, done := context.WithTimeout(context.WithoutCancel(ctx), closeBound)
	defer done()
	if err := srv.Shutdown(bounded); err != nil {
		_ = srv.Close() // abort the remaining requests
	}
	return nil
}

// open loads the previous agent's state and adopts its engine.
func open(ctx context.Context, opts Options) (*Agent, error) {
	a := newAgent(opts)
	if err := a.load(); err != nil {
		return nil, err
	}
	err := a.supervise(ctx)
	if err != nil {
		return nil, &problem.Cause{What: "the agent cannot adopt the engine of the previous agent", Why: err.Error(),
			Next: "Restore the file, or stop any engine that runs from " + opts.Dir + ", rename the file and restart the agent."}
	}
	if err := a.replaceOldBinary(); err != nil { // the agent must still respond, and a requested start tries again
		a.log.Error("an outdated engine binary could not be replaced", "error", err)
	}
	return a, nil
}

// newAgent returns an agent that has loaded no state and supervises no engine.
func newAgent(opts Options) *Agent {
	a := &Agent{opts: opts, log: opts.Logger, started: time.Now(), turn: make(chan struct{}, 1), due: make(chan struct{}, 1)}
	a.converged = make(chan struct{})
	a.reconciled = make(chan struct{}, 1)
	a.turn <- struct{}{}
	a.sum = sync.OnceValue(ownSum)
	a.program = enginebinary.New(opts.Binary, programDir(opts))
	a.certs = certs.New(opts.Dir, a.certsHost(), a.log)
	a.speed = diskspeed.New(opts.Dir, &a.disks, a.log)
	a.dirs = &status.Dirs{Contents: contents, Bound: inspectTimeout}
	a.side = &status.Dirs{Bound: inspectTimeout}
	a.sys = os.DirFS("/sys")
	return a
}

// load reads the state that the previous agent persisted.
func (a *Agent) load() error {
	dir := a.opts.Dir
	rec, _, err := nodedir.Spec.Load(dir)
	if err != nil {
		return err
	}
	if a.mu.stores, _, err = storesFile.Load(dir); err != nil {
		return err
	}
	if a.mu.configs, _, err = configsFile.Load(dir); err != nil {
		return err
	}
	if a.mu.unit, _, err = unitFile.Load(dir); err != nil {
		return err
	}
	if err := a.loadApply(); err != nil {
		return err
	}
	if err := a.loadSoak(); err != nil {
		return err
	}
	a.speed.Load()
	if rec.Spec != nil {
		a.mu.gossipKey = rec.GossipKey
		a.mu.dnsToken = rec.DNSToken
		c, err := a.engineConfig(rec.Spec, a.mu.stores).Config()
		if err != nil {
			return &problem.Cause{What: "the agent cannot use its stored spec", Why: fmt.Sprintf("%s: %v", filepath.Join(dir, nodedir.SpecFile), err),
				Next: "Restore the file, or rename it and send the spec again."}
		}
		a.mu.spec, a.mu.written, a.mu.hash = rec.Spec, rec.Spec, c.Hash()
		a.readSteps(a.provisionHost(rec.Spec.Node), rec.Spec)
		a.mu.next = &convergence{since: a.started, ended: make(chan struct{})} // finish what the previous agent left incomplete
	}
	a.certs.Load()
	return nil
}

// supervise creates the supervisor, which adopts a running engine.
func (a *Agent) supervise(ctx context.Context) error {
	log := a.log.Named("engine")
	if a.opts.Systemd {
		u, err := supervise.NewUnit(ctx, units.EngineUnit, a.opts.Dir, units.Local{}, log)
		a.sup = u
		return err
	}
	s, err := supervise.New(&supervise.Engine{
		Dir: a.opts.Dir, Binary: a.program.Path(), ConfigFile: filepath.Join(a.opts.Dir, nodedir.EngineFile),
		Config: func() (string, *agentapi.Spec) {
			a.mu.Lock()
			defer a.mu.Unlock()
			return a.mu.hash, a.mu.written
		},
	}, log, stopBound)
	a.sup = s
	return err
}

// contents returns a store's ID and log backend for the status. The convergence reports problems with the directory in
// more detail.
func contents(path string) (id, backend string, err error) {
	switch got, err := store.Read(path); {
	case err == nil:
		id = got.StoreID
	case !errors.Is(err, store.ErrNoIdentity):
		return "", "", err
	}
	// A store holds one partition, in a directory named after it: default, p2, p3 and so on.
	partitions, err := os.ReadDir(filepath.Join(path, "raft"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return id, "", err
	}
	for _, p := range partitions {
		b, found, err := logstore.Detect(filepath.Join(path, "raft", p.Name()))
		if err != nil || found {
			return id, string(b), err
		}
	}
	return id, "", nil
}

// Devices implements agentapi.Backend.
func (a *Agent) Devices(ctx context.Context) (any, error) {
	devices, err := blockdev.Discover(ctx, blockdev.Host())
	if err != nil {
		return nil, err
	}
	return blockdev.Report(devices), nil
}

// SocketName is the default name of the API socket.
const SocketName = nodedir.SocketName

// storesRecord is the content of stores.json. Stores are in the spec's order, because a store's position determines its
// partition.
type storesRecord struct {
	Format int           `json:"format"`
	Stores []storeRecord `json:"stores"`
	// Sides are the side directories that the stores' logs may be armed on, see
	// sides.go.
	Sides []string `json:"sides,omitempty"`
	// SideMounts maps each side directory on a managed disk to its mount point.
	SideMounts map[string]string `json:"side_mounts,omitempty"`
}

var storesFile = nodedir.NewRecord(nodedir.StoresFile, func(r *storesRecord) *int { return &r.Format })

type storeRecord struct {
	Path string `json:"path"`
	ID   string `json:"id"`
}

func (r *storesRecord) id(path string) string {
	for _, s := range r.Stores {
		if s.Path == path {
			return s.ID
		}
	}
	return ""
}

func (r *storesRecord) ids() map[string]string {
	ids := map[string]string{}
	for _, s := range r.Stores {
		ids[s.Path] = s.ID
	}
	return ids
}
