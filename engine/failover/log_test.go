// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// A fakePrimary is a log store that can be set to hang or fail. Every write is durable when it returns, and the
// contents outlive the handle, as on a disk.
type fakePrimary struct {
	mu     sync.Mutex
	logs   map[uint64]*raft.Log
	stable map[string][]byte
	power  *sync.RWMutex // held exclusively while the machine is cloned
	gate   chan struct{} // if not nil, writes block until it is closed
	land   bool          // a hung write takes effect before it blocks
	fail   []error       // errors for the next writes, one each
	writes int
	open   int // number of open handles
}

func newFakePrimary(power *sync.RWMutex) *fakePrimary {
	return &fakePrimary{power: power, logs: map[uint64]*raft.Log{}, stable: map[string][]byte{}}
}

func (p *fakePrimary) hang(land bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.gate, p.land = make(chan struct{}), land
}

func (p *fakePrimary) thaw() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gate != nil {
		close(p.gate)
		p.gate = nil
	}
}

// write runs do as a write to the disk.
func (p *fakePrimary) write(do func()) error {
	land := func() {
		p.power.RLock()
		defer p.power.RUnlock()
		p.mu.Lock()
		defer p.mu.Unlock()
		do()
	}
	p.mu.Lock()
	gate, landed := p.gate, p.land
	p.writes++
	if len(p.fail) > 0 {
		err := p.fail[0]
		p.fail = p.fail[1:]
		p.mu.Unlock()
		return err
	}
	p.mu.Unlock()
	if gate == nil || landed {
		land()
	}
	if gate != nil {
		<-gate
		if !landed {
			land()
		}
	}
	return nil
}

// crashClone returns the store as a restart after a power failure would find it.
func (p *fakePrimary) crashClone() *fakePrimary {
	p.mu.Lock()
	defer p.mu.Unlock()
	return &fakePrimary{power: p.power, logs: maps.Clone(p.logs), stable: maps.Clone(p.stable)}
}

func (p *fakePrimary) handle() (Store, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open++
	return &fakeHandle{p}, nil
}

type fakeHandle struct{ p *fakePrimary }

func (h *fakeHandle) bound(pick func(...uint64) uint64) uint64 {
	h.p.mu.Lock()
	defer h.p.mu.Unlock()
	keys := slices.Collect(maps.Keys(h.p.logs))
	if len(keys) == 0 {
		return 0
	}
	return pick(keys...)
}

func (h *fakeHandle) FirstIndex() (uint64, error) {
	return h.bound(func(k ...uint64) uint64 { return slices.Min(k) }), nil
}
func (h *fakeHandle) LastIndex() (uint64, error) {
	return h.bound(func(k ...uint64) uint64 { return slices.Max(k) }), nil
}

func (h *fakeHandle) GetLog(i uint64, out *raft.Log) error {
	h.p.mu.Lock()
	defer h.p.mu.Unlock()
	l, ok := h.p.logs[i]
	if !ok {
		return raft.ErrLogNotFound
	}
	*out = *l
	return nil
}

func (h *fakeHandle) StoreLog(l *raft.Log) error { return h.StoreLogs([]*raft.Log{l}) }

func (h *fakeHandle) StoreLogs(logs []*raft.Log) error {
	last, _ := h.LastIndex()
	if last != 0 && logs[0].Index != last+1 {
		return fmt.Errorf("non-monotonic: %d after %d", logs[0].Index, last)
	}
	return h.p.write(func() {
		for _, l := range logs {
			h.p.logs[l.Index] = l
		}
	})
}

func (h *fakeHandle) DeleteRange(low, high uint64) error {
	return h.p.write(func() {
		for i := low; i <= high; i++ {
			delete(h.p.logs, i)
		}
	})
}

func (h *fakeHandle) Set(k, v []byte) error {
	return h.p.write(func() { h.p.stable[string(k)] = v })
}
func (h *fakeHandle) SetUint64(k []byte, v uint64) error {
	return h.p.write(func() { h.p.stable[string(k)] = []byte(fmt.Sprint(v)) })
}

var errNotFound = errors.New("not found")

func (h *fakeHandle) Get(k []byte) ([]byte, error) {
	h.p.mu.Lock()
	defer h.p.mu.Unlock()
	v, ok := h.p.stable[string(k)]
	if !ok {
		return nil, errNotFound
	}
	return v, nil
}

func (h *fakeHandle) GetUint64(k []byte) (uint64, error) {
	v, err := h.Get(k)
	if err != nil {
		return 0, err
	}
	var n uint64
	_, err = fmt.Sscan(string(v), &n)
	return n, err
}

func (h *fakeHandle) Close() error {
	h.p.mu.Lock()
	defer h.p.mu.Unlock()
	h.p.open--
	return nil
}

// A rig is one log over a fake primary and a side directory.
type rig struct {
	t       testing.TB
	power   sync.RWMutex
	fs      *rootFS
	primary *fakePrimary
	side    *Side
	log     *Log
	change  []func(*Config)
	dead    []func()
}

const (
	rigDir  = "/data/raft/default"
	rigSide = "/side"
)

func newRig(t testing.TB, change ...func(*Config)) *rig {
	t.Helper()
	r := &rig{t: t, change: change}
	r.fs, r.primary = newRootFS(t, &r.power), newFakePrimary(&r.power)
	if err := r.fs.MkdirAll(rigSide); err != nil {
		t.Fatal(err)
	}
	r.open()
	t.Cleanup(r.close)
	return r
}

func (r *rig) open() {
	r.t.Helper()
	side, err := OpenSide(context.Background(), r.fs, rigSide)
	if err != nil {
		r.t.Fatal(err)
	}
	cfg := Config{
		FS: r.fs, Dir: rigDir, Open: r.primary.handle, Side: side, Cluster: "c", Node: "a", Store: "s", Partition: "default",
		JournalFileSize: 64 << 10, JournalBudget: 1 << 20,
	}
	for _, f := range r.change {
		f(&cfg)
	}
	l, err := Open(context.Background(), cfg)
	if err != nil {
		r.t.Fatal(err, side.Close(context.Background()))
	}
	r.side, r.log = side, l
}

// close stops the log and all instances that were killed earlier.
func (r *rig) close() {
	for _, f := range r.dead {
		f()
	}
	r.dead = nil
	if r.log == nil {
		return
	}
	r.primary.thaw()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := errors.Join(r.log.Close(ctx), r.side.Close(ctx)); err != nil {
		r.t.Error(err)
	}
	r.log = nil
}

// kill simulates a power failure. The next instance sees only the current contents of the primary and the side disk.
// Hung calls stay blocked.
func (r *rig) kill() {
	r.t.Helper()
	log, side, primary := r.log, r.side, r.primary
	r.power.Lock()
	r.primary, r.fs = primary.crashClone(), r.fs.clone(r.t)
	r.power.Unlock()
	r.log, r.side = nil, nil
	r.dead = append(r.dead, func() {
		primary.thaw()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := errors.Join(log.Close(ctx), side.Close(ctx)); err != nil {
			r.t.Error(err)
		}
	})
}

func (r *rig) crash() {
	r.t.Helper()
	r.kill()
	r.open()
}

func (r *rig) append(index, term uint64, data string) {
	r.t.Helper()
	if err := r.log.StoreLog(entry(index, term, data)); err != nil {
		r.t.Fatalf("append %d: %v", index, err)
	}
}

func (r *rig) wantLog(want ...string) {
	r.t.Helper()
	first, _ := r.log.FirstIndex()
	last, _ := r.log.LastIndex()
	var got []string
	for i := first; i <= last && last != 0; i++ {
		var l raft.Log
		if err := r.log.GetLog(i, &l); err != nil {
			r.t.Fatalf("entry %d: %v", i, err)
		}
		got = append(got, fmt.Sprintf("%d:%s", i, l.Data))
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("the log is %v, want %v", got, want)
	}
}

func (r *rig) until(what string, ok func(Status) bool) {
	r.t.Helper()
	if !wait.Until(time.Millisecond, 20*time.Second, func() bool { return ok(r.log.Status()) }) {
		r.t.Fatalf("waited for %s: %+v", what, r.log.Status())
	}
}

func TestHealthyLogWritesToThePrimaryAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		defer r.close()
		for i := range uint64(100) {
			r.append(i+1, 1, fmt.Sprint(i))
		}
		if s := r.log.Status(); s.Hedges != 0 || s.Switches != 0 || s.Pending != 0 || s.Bytes != 0 {
			t.Errorf("%+v", s)
		}
		if len(r.primary.logs) != 100 {
			t.Errorf("%d entries in the primary", len(r.primary.logs))
		}
	})
}

func TestWritesGoOnWhileThePrimaryHangs(t *testing.T) {
	for _, landed := range []bool{false, true} {
		t.Run(fmt.Sprintf("landed=%v", landed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				defer r.close()
				r.append(1, 1, "a")
				r.primary.hang(landed)
				r.append(2, 1, "b")
				r.append(3, 1, "c")
				if err := r.log.SetUint64([]byte("CurrentTerm"), 7); err != nil {
					t.Fatal(err)
				}
				r.wantLog("1:a", "2:b", "3:c")
				r.until("the switch", func(s Status) bool { return s.Active == "secondary" && s.Switches == 1 })
				// Conflict: the suffix is replaced while the primary hangs.
				if err := r.log.DeleteRange(3, 3); err != nil {
					t.Fatal(err)
				}
				r.append(3, 2, "C")
				r.primary.thaw()
				r.until("the primary to catch up", func(s Status) bool { return s.Pending == 0 })
				r.until("failback", func(s Status) bool { return s.Active == "primary" && s.Switches == 2 })
				r.append(4, 2, "d")
				r.wantLog("1:a", "2:b", "3:C", "4:d")
				if n, err := r.log.GetUint64([]byte("CurrentTerm")); n != 7 || err != nil {
					t.Errorf("term %d, %v", n, err)
				}
				r.close()
				r.open()
				r.wantLog("1:a", "2:b", "3:C", "4:d")
			})
		})
	}
}

func TestCrashWhileFailedOver(t *testing.T) {
	for _, landed := range []bool{false, true} {
		t.Run(fmt.Sprintf("landed=%v", landed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				defer r.close()
				r.append(1, 1, "a")
				r.append(2, 1, "b")
				r.primary.hang(landed)
				r.append(3, 1, "c")
				r.append(4, 1, "d")
				if err := r.log.Set([]byte("LastVoteCand"), []byte("b")); err != nil {
					t.Fatal(err)
				}
				if err := r.log.DeleteRange(3, 4); err != nil {
					t.Fatal(err)
				}
				r.append(3, 2, "C")
				r.crash()
				r.wantLog("1:a", "2:b", "3:C")
				if v, err := r.log.Get([]byte("LastVoteCand")); string(v) != "b" || err != nil {
					t.Errorf("the vote is %q, %v", v, err)
				}
				r.append(4, 2, "D")
				r.crash()
				r.wantLog("1:a", "2:b", "3:C", "4:D")
			})
		})
	}
}

// TestEpochOutlivesItsFiles keeps an epoch open while the primary keeps up, so that the fence advances and the epoch's
// first files are reused. Then the primary hangs, the side disk alone acknowledges more operations, and the machine
// crashes.
//
// It fails if a chain must start with the first record of its epoch: recovery skips a single last entry, and reports
// corruption if there are more.
func TestEpochOutlivesItsFiles(t *testing.T) {
	for _, more := range []int{1, 20} {
		t.Run(fmt.Sprint(more), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, func(c *Config) { c.JournalFileSize, c.JournalBudget = 2*journalStart, 16*journalStart })
				defer r.close()
				r.primary.hang(false)
				data := strings.Repeat("x", 200)
				var want []string
				put := func() {
					i := uint64(len(want) + 1)
					r.append(i, 1, data)
					want = append(want, fmt.Sprintf("%d:%s", i, data))
				}
				put()
				time.Sleep(200 * time.Millisecond) // long enough for a failover
				r.primary.thaw()
				for range 120 {
					put()
					time.Sleep(12 * time.Millisecond)
				}
				time.Sleep(2 * probeEvery)
				if s := r.log.Status(); !s.EpochOpen || s.Pending != 0 {
					t.Fatalf("%+v", s)
				}
				r.primary.hang(false)
				for range more {
					put()
				}
				r.crash()
				r.wantLog(want...)
			})
		})
	}
}

// TestFailedCompactionIsNoHang fails one compaction and then stays idle for longer than MaxSync. The log must survive
// and retry the compaction automatically.
//
// If the failed call's clock keeps running, the log calls Fatal. If nothing wakes the applier, the old entries remain.
func TestFailedCompactionIsNoHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fatal atomic.Value
		r := newRig(t, func(c *Config) {
			c.MaxSync, c.Fatal = time.Second, func(err error) { fatal.Store(err) }
		})
		defer r.close()
		for i := range uint64(9) {
			r.append(i+1, 1, "x")
		}
		r.primary.mu.Lock()
		r.primary.fail = []error{errors.New("no space left on device")}
		r.primary.mu.Unlock()
		if err := r.log.DeleteRange(1, 5); err != nil {
			t.Fatal(err)
		}
		synctest.Sleep(2 * compactRetry)
		if err := fatal.Load(); err != nil {
			t.Error(err)
		}
		if s := r.log.Status(); s.Hung != 0 {
			t.Errorf("%+v", s)
		}
		h, _ := r.primary.handle()
		if first, _ := h.FirstIndex(); first != 6 {
			t.Errorf("the primary begins at %d, want 6", first)
		}
		_ = h.Close()
	})
}

// TestTurnedOffWhileIdle checks that disabling failover closes an idle epoch and updates the status, without any
// further operation.
func TestTurnedOffWhileIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		defer r.close()
		r.primary.hang(false)
		r.append(1, 1, "a")
		time.Sleep(time.Second)
		r.primary.thaw()
		time.Sleep(3 * probeEvery) // drained and fenced, but not healthy for long enough to fail back
		if s := r.log.Status(); s.Active != "secondary" || s.Pending != 0 {
			t.Fatalf("%+v", s)
		}
		r.log.SetLimits(time.Hour, time.Minute)
		time.Sleep(3 * probeEvery)
		if s := r.log.Status(); s.Active != "primary" || s.EpochOpen {
			t.Errorf("turned off: %+v", s)
		}
	})
}

// TestArmedStart checks that Open waits only for the replay if the side disk is already armed. If that state is not
// signaled, Open waits for armTimeout.
func TestArmedStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		defer r.close()
		r.primary.hang(false)
		r.append(1, 1, "a")
		r.kill()
		start := time.Now()
		r.open()
		if took := time.Since(start); took >= armTimeout/2 {
			t.Errorf("it took %v", took)
		}
		r.wantLog("1:a")
	})
}

func TestPrimaryErrorsReopen(t *testing.T) {
	r := newRig(t)
	r.append(1, 1, "a")
	r.primary.mu.Lock()
	r.primary.fail = []error{errors.New("input/output error"), errors.New("input/output error")}
	r.primary.mu.Unlock()
	r.append(2, 1, "b")
	r.append(3, 1, "c")
	r.until("the primary to catch up", func(s Status) bool { return s.Pending == 0 && s.PrimaryErr == "" })
	r.wantLog("1:a", "2:b", "3:c")
	if r.primary.open != 1 {
		t.Errorf("%d handles are open", r.primary.open)
	}
}

func TestPrefixTruncationIsNotHedged(t *testing.T) {
	r := newRig(t, func(c *Config) { c.CompactionPiece = 7 })
	for i := range uint64(50) {
		r.append(i+1, 1, "x")
	}
	if err := r.log.DeleteRange(1, 40); err != nil {
		t.Fatal(err)
	}
	if first, _ := r.log.FirstIndex(); first != 41 {
		t.Fatalf("first index %d", first)
	}
	deadline := time.Now().Add(10 * time.Second)
	for {
		r.primary.mu.Lock()
		n := len(r.primary.logs)
		r.primary.mu.Unlock()
		if n == 10 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d entries are left in the primary", n)
		}
		time.Sleep(time.Millisecond)
	}
	if err := r.log.DeleteRange(1, 50); err != nil {
		t.Fatal(err)
	}
	r.append(90, 3, "after a snapshot")
	r.wantLog("90:after a snapshot")
}
