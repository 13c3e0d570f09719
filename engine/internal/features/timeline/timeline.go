// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timeline

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// Config configures a Timeline. The functions are not called before Start.
type Config struct {
	Node, Version string
	// Dir is the directory of the file.
	Dir string
	FS  vfs.FS
	// Peers returns the other servers.
	Peers func() []Peer
	// Call passes a request to Serve on another server, and returns its response.
	Call func(ctx context.Context, to contract.Server, request []byte) ([]byte, error)
	// ReadTimeout is how long a read waits for another server.
	ReadTimeout time.Duration
	// HideSecrets replaces the secrets of tokens in a text. It must not block.
	HideSecrets   func(string) string
	Logger, Audit hclog.Logger
}

// A Peer is another server.
type Peer struct {
	contract.Server
	// Reachable is false if it does not respond to pings.
	Reachable bool
}

// A Timeline is one server's copy of the timeline. It is safe for concurrent use. Recording never waits for a disk or for
// another server.
type Timeline struct {
	cfg Config
	run uint64 // identifies this process; never 0

	inbox    inbox
	observer observer
	file     *writer

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	sharer sync.WaitGroup
	share  chan struct{} // wake → runSharer; depth 1; never closed

	mu struct {
		sync.Mutex // never held during I/O
		set        *set
		started    time.Time // zero before Start
		exited     bool
		recorded   int              // counts the events of this process
		spans      map[string]*span // the present conditions, by key
		news       uint64           // the revision of the last change that other servers cannot derive from the log
		links      map[string]*link // by server

		incidents   []api.Incident
		incidentsAt uint64 // the revision that incidents reflects
	}
}

// New returns a timeline that records in memory until Start.
func New(cfg Config) *Timeline {
	t := &Timeline{cfg: cfg, run: rand.Uint64() | 1, share: make(chan struct{}, 1)}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.file = newWriter(t)
	t.mu.set, t.mu.spans, t.mu.links = newSet(), map[string]*span{}, map[string]*link{}
	return t
}

// Start records the server's start, and starts the goroutines that keep the file and inform the other servers. The caller
// holds the lock of the store.
func (t *Timeline) Start(at time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ctx.Err() != nil {
		return
	}
	t.mu.started = at
	t.publishLocked(record{Run: t.run, TimelineEvent: api.TimelineEvent{
		ID: fmt.Sprintf("start-%x", t.run), At: at, Kind: api.TimelineStart, Node: t.cfg.Node, Summary: "the server started with version " + t.cfg.Version,
	}})
	go t.file.run()
	t.sharer.Go(t.runSharer)
}

// Node returns the name of this server.
func (t *Timeline) Node() string { return t.cfg.Node }

// Record adds an event that only this server knows of. It sets the ID, and the time if that is zero.
func (t *Timeline) Record(e api.TimelineEvent) {
	if e.At.IsZero() {
		e.At = time.Now()
	}
	records := []record{{TimelineEvent: e}}
	if e.Author != nil {
		t.hideSecrets(records)
	}
	t.mu.Lock()
	records[0].ID = t.nextIDLocked()
	t.publishLocked(records[0])
	t.mu.Unlock()
	t.audit(records)
}

func (t *Timeline) hasExited() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.exited
}

func (t *Timeline) nextIDLocked() string {
	t.mu.recorded++
	return fmt.Sprintf("%x-%06d", t.run, t.mu.recorded)
}

// publishLocked adds a record that the other servers must be sent.
func (t *Timeline) publishLocked(r record) {
	if t.mu.set.put(r) {
		t.mu.news = t.mu.set.revision
	}
}

func exitID(run uint64) string { return fmt.Sprintf("exit-%x", run) }

// Exit records why the server stops, and interrupts the present spans. Only the first call after Start has an effect.
func (t *Timeline) Exit(summary, detail string) {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.exited || t.mu.started.IsZero() {
		return
	}
	t.mu.exited = true
	for key := range t.mu.spans {
		t.endSpanLocked(key, api.TimelineSpan{Until: now, Interrupted: true})
	}
	t.publishLocked(record{Version: 1, TimelineEvent: api.TimelineEvent{
		ID: exitID(t.run), At: now, Kind: api.TimelineExit, Node: t.cfg.Node, Summary: summary, Detail: detail,
	}})
	signal(t.file.wake)
}

// noteUncleanStopLocked adds an exit for the previous process if the file has none. If that process could still inform another
// server, the true reason replaces this one.
func (t *Timeline) noteUncleanStopLocked() {
	for _, start := range slices.Backward(t.mu.set.kinds[api.TimelineStart].records) {
		if start.Node != t.cfg.Node || start.Run == t.run {
			continue
		}
		if t.mu.set.byID[exitID(start.Run)] == nil {
			t.publishLocked(record{TimelineEvent: api.TimelineEvent{
				ID: exitID(start.Run), At: t.mu.started, Kind: api.TimelineExit, Node: t.cfg.Node,
				Summary: "the server had stopped without a shutdown, at an unknown time",
				Detail:  "it was killed or crashed, or its machine or disk failed",
			}})
		}
		return
	}
}

// Flush writes the changes to the file. It gives up after maxWriteTime, and immediately if the disk already hangs.
func (t *Timeline) Flush() {
	t.mu.Lock()
	started := !t.mu.started.IsZero()
	t.mu.Unlock()
	if started {
		t.file.flush()
	}
}

// Close flushes the timeline and stops its goroutines. One that a disk blocks is left behind, and returns after that call.
func (t *Timeline) Close() {
	t.Flush()
	t.mu.Lock()
	t.cancel()
	t.mu.Unlock()
	t.sharer.Wait()
}

// wake starts the background work that is due. The goroutines have no timers, so an idle server does not run them.
func (t *Timeline) wake(now time.Time, peers []Peer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.set.revision > t.file.written.Load() {
		signal(t.file.wake)
	}
	if len(t.dueLocked(now, peers)) > 0 {
		signal(t.share)
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
