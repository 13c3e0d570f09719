// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timeline

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

var update = flag.Bool("update", false, "rewrite the golden file")

// A server is a timeline without peers, with a state machine.
type server struct {
	*Timeline
	replays bool
	t       testing.TB
	state   *kv.StateMachine
	index   uint64
	clock   func() time.Time // of the entries
}

func newServer(t testing.TB, dir string, fsys vfs.FS) *server {
	s := &server{t: t, state: kv.New(), clock: time.Now, Timeline: New(Config{
		Node: "a", Version: "1", Dir: dir, FS: fsys, Peers: func() []Peer { return nil }, ReadTimeout: time.Second, Logger: hclog.NewNullLogger(),
		Audit: hclog.NewNullLogger(), HideSecrets: func(text string) string { return text },
	})}
	t.Cleanup(s.Close)
	s.apply(kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()})
	return s
}

func start(t *testing.T, dir string) *server {
	s := newServer(t, dir, vfs.OS{})
	s.Start(time.Now())
	synctest.Wait()
	return s
}

func (s *server) apply(cmds ...kv.Command) kv.Result {
	s.t.Helper()
	results, err := s.state.Apply(kv.AppendBatch(nil, cmds...))
	if err != nil {
		s.t.Fatal(err)
	}
	s.index++
	entry, hooks := feature.Entry{Term: 1, Index: s.index, At: s.clock(), Replayed: s.replays}, s.Hooks("default")
	hooks.Changed(entry, s.state.Commands())
	hooks.Noticed(entry, s.state.Notices())
	return results[len(results)-1]
}

func (s *server) must(cmd kv.Command, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
	if res := s.apply(cmd); !res.OK {
		s.t.Fatalf("%v: %+v", cmd.Op, res)
	}
}

func (s *server) setCheck(id, status string) {
	s.t.Helper()
	s.must(kv.Register(&api.CatalogRegistration{
		Node: "Db1", Address: "192.0.2.1", Service: &api.NodeService{ID: "db-1", Service: "DB"},
		Check: &api.HealthCheck{Node: "Db1", CheckID: id, ServiceID: "db-1", Status: status, Output: "password"},
	}))
}

func (s *server) read(kinds ...api.TimelineKind) api.Timeline {
	return s.Read(context.Background(), api.TimelineQuery{Kinds: kinds, Limit: api.MaxTimelineLimit}, func(*api.TimelineEvent) bool { return true })
}

func (s *server) want(kind api.TimelineKind, summaries ...string) {
	s.t.Helper()
	var got []string
	for _, e := range s.read(kind).Events {
		got = append(got, e.Summary)
	}
	if diff := cmp.Diff(summaries, got); diff != "" {
		s.t.Errorf("%s: %s", kind, diff)
	}
}

func TestReasonsForLostLocks(t *testing.T) {
	command := func(cmd kv.Command) func(*server) { return func(s *server) { s.apply(cmd) } }
	for reason, lose := range map[string]func(*server){
		"its TTL expired":               command(kv.Command{Op: kv.OpEndSession, Key: "s", Flags: kv.EndExpired}),
		`its check "serfHealth" failed`: command(kv.Command{Op: kv.OpEndSession, Key: "s", Flags: kv.EndNodeFailed}),
		"it was destroyed":              command(kv.Command{Op: kv.OpEndSession, Key: "s", ID: kv.ID{Origin: 1, Seq: 1}}),
		"the key was deleted":           command(kv.Command{Op: kv.OpDeleteTree, Key: "jobs/"}),
		`its check "Lag" failed`:        func(s *server) { s.setCheck("Lag", api.HealthCritical) },
		`its check "Lag" was removed`:   func(s *server) { s.must(kv.Deregister(&api.CatalogDeregistration{Node: "Db1", CheckID: "Lag"})) },
		"its node was deregistered":     func(s *server) { s.must(kv.Deregister(&api.CatalogDeregistration{Node: "Db1"})) },

		"its TTL expired or its node did not respond": command(kv.Command{Op: kv.OpEndSession, Key: "s"}),
	} {
		s := newServer(t, "", nil)
		s.setCheck("Lag", api.HealthPassing)
		s.must(kv.NewSession(&kv.Session{ID: "s", Name: "cron", Node: "Db1", ServiceChecks: []string{"Lag"}, Delete: true}), nil)
		s.must(kv.Command{Op: kv.OpLock, Key: "jobs/released", Session: "s"}, nil)
		s.must(kv.Command{Op: kv.OpUnlock, Key: "jobs/released", Session: "s"}, nil)
		s.must(kv.Command{Op: kv.OpLock, Key: "jobs/report", Session: "s"}, nil)
		lose(s)
		s.want(api.TimelineLock, `the session s ("cron") lost the lock "jobs/report" because `+reason)
	}
}

func TestReleaseIsNoLoss(t *testing.T) {
	const id, lock, contender = "0b1d", "jobs/.lock", "pool/0b1d"
	txn := func(ops ...kv.TxnOp) kv.Command { return kv.Command{Op: kv.OpTxn, Value: kv.AppendTxn(nil, ops)} }
	remove := func(key string) kv.TxnOp { return kv.TxnOp{Verb: kv.VerbDelete, Key: key} }
	held := kv.TxnOp{Verb: kv.VerbCheckSession, Key: lock, Session: id}
	unlist := kv.Command{Op: kv.OpPut, Key: "pool/.lock", Value: []byte(`{"Limit":2,"Holders":{}}`)}
	for name, tc := range map[string]struct {
		commands []kv.Command
		losses   int
	}{
		"a deletion by the holder":        {[]kv.Command{txn(held, remove(lock))}, 0},
		"Consul's Unlock and Destroy":     {[]kv.Command{{Op: kv.OpUnlock, Key: lock, Session: id}, {Op: kv.OpDelete, Key: lock}}, 0},
		"Consul's release of a slot":      {[]kv.Command{unlist, {Op: kv.OpDelete, Key: contender}}, 0},
		"the release of the last slot":    {[]kv.Command{txn(remove("pool/.lock"), remove(contender))}, 0},
		"a deletion by another client":    {[]kv.Command{txn(remove(lock))}, 1},
		"a deletion of a slot in use":     {[]kv.Command{txn(held, remove(contender))}, 1},
		"a deletion of a whole semaphore": {[]kv.Command{{Op: kv.OpDeleteTree, Key: "pool/"}}, 1},
	} {
		s := newServer(t, "", nil)
		s.must(kv.NewSession(&kv.Session{ID: id, Node: "n"}), nil)
		s.must(kv.Command{Op: kv.OpLock, Key: lock, Session: id}, nil)
		s.must(kv.Command{Op: kv.OpLock, Key: contender, Session: id, Flags: 0xe0f69a2baa414de0}, nil)
		s.must(kv.Command{Op: kv.OpPut, Key: "pool/.lock", Value: []byte(`{"Limit":2,"Holders":{"0b1d":true}}`)}, nil)
		for _, cmd := range tc.commands {
			s.must(cmd, nil)
		}
		if got := s.read(api.TimelineLock).Events; len(got) != tc.losses {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestWhenAFindingBegins(t *testing.T) {
	for name, tc := range map[string]struct {
		kind         health.Kind
		from, length time.Duration // from counts from the server's start
		recorded     bool
	}{
		"while the others start":    {health.LinkFailed, time.Second, 7 * time.Second, false},
		"beyond the start":          {health.LinkFailed, time.Second, startTime, true},
		"while another restarts":    {health.PartialPartition, time.Minute, 2 * time.Second, false},
		"a lasting one":             {health.PartialPartition, time.Minute, 5 * time.Second, true},
		"a disk fault at the start": {health.DiskFailed, time.Second, time.Second, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(t, "", nil)
			s.mu.started = epoch
			report := &api.NodeStores{Node: "a", Problems: []api.Problem{{Kind: string(tc.kind), What: name}}}
			began := epoch.Add(tc.from)
			s.mu.Lock()
			for now := began; now.Sub(began) < tc.length; now = now.Add(time.Second) {
				s.trackLocked(now, situation{present: findings(now, report, nil)})
			}
			s.mu.Unlock()
			found := slices.ContainsFunc(s.read(api.TimelineFinding).Events, func(e api.TimelineEvent) bool {
				return e.Summary == name && e.At.Equal(began)
			})
			if found != tc.recorded {
				t.Errorf("%s: recorded is %v", name, found)
			}
		})
	}
}

func TestEventsOfWrites(t *testing.T) {
	s := newServer(t, "", nil)
	for _, status := range []string{api.HealthPassing, api.HealthCritical, api.HealthCritical, api.HealthPassing, api.HealthWarning} {
		s.setCheck("Lag", status)
	}
	s.must(kv.Deregister(&api.CatalogDeregistration{Node: "Db1"}))
	const check = `the check "Lag" of the service "DB" `
	s.want(api.TimelineCheck, check+"changed from passing to critical", check+"changed from critical to passing",
		check+"changed from passing to warning", check+"was removed while it was warning")
	s.want(api.TimelineNode, "the node was added to the catalog", "the node was removed from the catalog")
	s.want(api.TimelineService, `the instance "db-1" of the service "DB" was deregistered`)

	for _, value := range []*string{new("31s"), new("31s"), nil, nil} {
		s.must(kv.Command{Op: kv.OpSettings, Settings: map[string]*string{settings.MaxSyncDuration: value}}, nil)
	}
	s.want(api.TimelineSettings, "the setting storage.max_sync_duration was changed from its default to 31s",
		"the setting storage.max_sync_duration was reset to its default from 31s")

	s.apply(kv.Command{Op: kv.OpPut, Key: "app/a"}, kv.Command{Op: kv.OpPut, Key: "app/b"})
	deletion := kv.TxnOp{Verb: kv.VerbDeleteTree, Key: "app/"}
	s.apply(kv.Command{Op: kv.OpTxn, Value: kv.AppendTxn(nil, []kv.TxnOp{deletion, {Verb: kv.VerbGet, Key: "missing"}})}) // is rolled back
	s.apply(kv.Command{Op: kv.OpDeleteTree, Key: "empty/"})
	author := api.TimelineAuthor{Accessor: "x", Node: "web"}
	s.Attribute("default", kv.OpTxn, s.state.Index()+1, author) // a follower may have the result before it applies the entry
	s.want(api.TimelineDeletion)
	s.apply(kv.Command{Op: kv.OpTxn, Value: kv.AppendTxn(nil, []kv.TxnOp{deletion})})
	s.want(api.TimelineDeletion, `a recursive deletion of "app/" removed 2 keys`)
	if diff := cmp.Diff(&author, s.read(api.TimelineDeletion).Events[0].Author); diff != "" {
		t.Error(diff)
	}
	if text := encode(s.mu.set.since(0), nil); bytes.Contains(text, []byte("password")) {
		t.Errorf("the events have the output of a check: %s", text)
	}
}

// Below level 16 the log lacks the author, so the server that has received the request adds it.
func TestAuthorBelowLevel16(t *testing.T) {
	s := newServer(t, "", nil)
	s.state = kv.New()
	s.apply(kv.Command{Op: kv.OpLevel, Index: 15})
	var audit bytes.Buffer
	s.cfg.Audit = hclog.New(&hclog.LoggerOptions{Output: &audit})
	s.cfg.HideSecrets = strings.NewReplacer("s3cret", "hidden").Replace
	res := s.apply(kv.Command{Op: kv.OpPut, Key: "app/a"}, kv.Command{Op: kv.OpDeleteTree, Key: "app/", Author: kv.Author{Accessor: "x", Node: "web"}})
	s.want(api.TimelineDeletion, `a recursive deletion of "app/" removed 1 key`)

	author := api.TimelineAuthor{Accessor: "x", Description: "replaces s3cret", Node: "web", Address: "192.0.2.7"}
	s.Attribute("default", kv.OpDeleteTree, res.Index, author)
	author.Description = "replaces hidden"
	if diff := cmp.Diff(&author, s.read(api.TimelineDeletion).Events[0].Author); diff != "" {
		t.Error(diff)
	}
	if text := audit.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, author.Description) {
		t.Errorf("the audit log is %q", text)
	}
}

// A single deletion is saved with its author at once, and a series does not cause a write for each.
func TestSingleDeletionIsSavedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s := start(t, dir)
		for i, step := range []struct {
			pause time.Duration
			saved bool
		}{{0, true}, {quietTime / 2, false}, {2 * quietTime, true}} {
			time.Sleep(step.pause) // virtual time
			res := s.apply(kv.Command{Op: kv.OpPut, Key: "app/a"}, kv.Command{Op: kv.OpDeleteTree, Key: "app/"})
			accessor := fmt.Sprint("token-", i)
			s.Attribute("default", kv.OpDeleteTree, res.Index, api.TimelineAuthor{Accessor: accessor})
			synctest.Wait()
			text, err := os.ReadFile(filepath.Join(dir, FileName))
			if saved := bytes.Contains(text, []byte(accessor)); err != nil || saved != step.saved {
				t.Errorf("deletion %d: saved is %v, error %v", i, saved, err)
			}
		}
	})
}

func TestInboxIsBounded(t *testing.T) {
	s := newServer(t, "", nil)
	s.must(kv.NewSession(&kv.Session{ID: "s", Node: "n"}), nil)
	for i := range 1500 {
		s.setCheck(fmt.Sprint(i), api.HealthCritical)
		s.must(kv.Command{Op: kv.OpLock, Key: fmt.Sprint(i), Session: "s"}, nil)
	}
	s.apply(kv.Command{Op: kv.OpEndSession, Key: "s"})
	if n := len(s.inbox.mu.queues[api.TimelineCheck].notices); n != 1000 {
		t.Errorf("%d notices wait", n)
	}
	for _, kind := range []api.TimelineKind{api.TimelineCheck, api.TimelineLock} {
		if got := s.read(kind); len(got.Events) != 1000 || got.Dropped[0].Count != 500 {
			t.Errorf("%s: %d events, dropped %v", kind, len(got.Events), got.Dropped)
		}
	}
}

func TestRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		for _, clean := range []bool{true, false, true} {
			s := start(t, dir)
			s.clock = func() time.Time { return epoch }
			s.apply(kv.Command{Op: kv.OpPut, Key: "k"}, kv.Command{Op: kv.OpDeleteTree}) // the same entry, as in a replay
			time.Sleep(time.Minute)
			if clean {
				s.Exit("the server was shut down", "")
			}
			s.Close()
			time.Sleep(time.Minute)
		}
		s := start(t, dir)
		s.want(api.TimelineDeletion, `a recursive deletion of "" removed 1 key`)
		s.want(api.TimelineExit, "the server was shut down", "the server had stopped without a shutdown, at an unknown time", "the server was shut down")
	})
}

// After a recovery from a minority, another entry may have the term and the index of an abandoned one.
func TestReusedPositionInTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		for _, prefix := range []string{"abandoned/", "recovered/"} {
			s := start(t, dir)
			s.apply(kv.Command{Op: kv.OpPut, Key: prefix + "k"}, kv.Command{Op: kv.OpDeleteTree, Key: prefix})
			s.Close()
			time.Sleep(time.Minute)
		}
		start(t, dir).want(api.TimelineDeletion, `a recursive deletion of "abandoned/" removed 1 key`, `a recursive deletion of "recovered/" removed 1 key`)
	})
}

func TestFileIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s := start(t, dir)
		for range 50 {
			for range 100 {
				s.Record(api.TimelineEvent{Kind: api.TimelineRepair, Summary: strings.Repeat("x", 5000)})
			}
			time.Sleep(time.Second)
			s.Flush()
		}
		s.Close()
		if info, err := os.Stat(filepath.Join(dir, FileName)); err != nil || info.Size() > 2*slack {
			t.Errorf("%v, %v", info, err)
		}
		if diff := cmp.Diff(s.read(api.TimelineRepair), start(t, dir).read(api.TimelineRepair)); diff != "" {
			t.Error(diff)
		}
	})
}

func TestHungDiskDelaysNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, disk := t.TempDir(), vfstest.NewStall(vfs.OS{})
		s := newServer(t, dir, disk)
		hang := disk.Hang(vfstest.Match{Kind: vfstest.Disk, Under: dir}, vfstest.Before)
		defer synctest.Wait()
		defer hang.Release()
		s.Start(time.Now())
		time.Sleep(maxWriteTime)
		before := time.Now()
		s.Exit("the server exited", "")
		s.want(api.TimelineExit, "the server exited")
		s.Close()
		if waited := time.Since(before); waited > 0 {
			t.Errorf("waited for %v", waited)
		}
	})
}

// Servers send only changes, and everything to one that has lost its file.
func TestExchange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newServer(t, "", nil), newServer(t, "", nil)
		var sent []int
		a.cfg.Peers = func() []Peer { return []Peer{{Server: contract.Server{Name: "b"}, Reachable: true}} }
		a.cfg.Call = func(_ context.Context, _ contract.Server, request []byte) ([]byte, error) {
			if b == nil {
				return nil, errors.New("refused")
			}
			sent = append(sent, bytes.Count(request, []byte(`"id"`)))
			return b.Serve(request)
		}
		read := func() api.Timeline {
			time.Sleep(reuse)
			return a.read(api.TimelineStall)
		}
		a.Record(api.TimelineEvent{Kind: api.TimelineRepair, Summary: "on a"})
		b.mu.Lock()
		b.trackLocked(time.Now(), situation{present: []condition{{key: "k", event: api.TimelineEvent{Kind: api.TimelineStall}}}})
		b.mu.Unlock()
		if got := read(); len(got.Missing) > 0 || !got.Events[0].Span.Ongoing {
			t.Errorf("while b runs: %+v", got)
		}
		read()
		b = nil
		if got := read(); len(got.Missing) != 1 || got.Events[0].Span.Ongoing {
			t.Errorf("without b: %+v", got)
		}
		b = newServer(t, "", nil)
		read()
		read()
		b.want(api.TimelineRepair, "on a")
		if want := []int{1, 0, 0, 2}; !slices.Equal(sent, want) {
			t.Errorf("the requests had %v records, want %v", sent, want)
		}
	})
}

func goldenRecords() []*record {
	stall, lock := event(api.TimelineStall, 1, "/data"), event(api.TimelineLock, 2, "jobs/report")
	stall.Run, stall.Version, stall.Span = 7, 2, &api.TimelineSpan{Observer: "a", Until: epoch.Add(time.Minute), Interrupted: true}
	lock.Lock, lock.Author = &api.LostLock{Session: "s", Reason: api.LockSessionDestroyed}, &api.TimelineAuthor{Accessor: "x", Node: "a"}
	return []*record{&stall, &lock}
}

func TestGoldenFile(t *testing.T) {
	const path = "testdata/v1.jsonl"
	data := encode(goldenRecords(), []api.DroppedEvents{{Kind: api.TimelineCheck, Count: 3, Latest: epoch}})
	if *update {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	golden, err := os.ReadFile(path)
	if err != nil || !bytes.Equal(golden, data) {
		t.Fatalf("%v: the encoding is\n%s", err, data)
	}
	lines, skipped := decode(golden)
	if skipped > 0 || !bytes.Equal(encode([]*record{lines[0].Event, lines[1].Event}, lines[2].Dropped), golden) {
		t.Errorf("%d lines were skipped, and the others are %+v", skipped, lines)
	}
}

// A flipped bit or a truncation costs the lines that it touches, and alters no event.
func TestDamageLosesOnlyItsLines(t *testing.T) {
	data := encode(slices.Concat(goldenRecords(), goldenRecords()), nil)
	for at := range data {
		flipped := bytes.Clone(data)
		flipped[at] ^= 1 << (at % 8)
		lines, _ := decode(flipped)
		torn, _ := decode(data[:at])
		if len(lines) < 2 || len(torn) < bytes.Count(data[:at], []byte("\n")) {
			t.Fatalf("damage at %d leaves %d lines, and a truncation %d", at, len(lines), len(torn))
		}
		for _, l := range slices.Concat(lines, torn) {
			if !bytes.Contains(data, encode([]*record{l.Event}, nil)) {
				t.Fatalf("damage at %d yields %+v", at, l.Event)
			}
		}
	}
}

func FuzzFile(f *testing.F) {
	f.Add(encode(goldenRecords(), nil))
	f.Add([]byte(`{"crc32c":"","version":1,"crc32c":"","event":{"id":"x","kind":"finding","subject":"failed_over"},"dropped":[{"kind":"new"}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		lines, _ := decode(data)
		s, again := newSet(), newSet()
		s.restore(lines)
		incidentsOf(contents(s))
		lines, skipped := decode(encode(s.since(0), s.dropped()))
		again.restore(lines)
		if skipped > 0 || len(again.byID) > len(s.byID) {
			t.Errorf("a rewrite has %d damaged lines, and %d of %d events", skipped, len(again.byID), len(s.byID))
		}
	})
}
