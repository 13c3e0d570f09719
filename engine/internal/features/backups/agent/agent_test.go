// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"

	"filippo.io/age"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/checksum"
)

// memStore is an in-memory destination.
type memStore struct {
	mu         sync.Mutex
	files      map[string][]byte
	err        error         // if set, returned by List, Write and Remove
	damage     bool          // corrupts written data
	hangs      chan struct{} // blocks writes until it is closed or their context is canceled
	writes     int
	unreadable bool   // written files are kept, but cannot be read back
	locked     string // a file that cannot be deleted
}

func (s *memStore) List(context.Context) (files []destination.File, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, b := range s.files {
		files = append(files, destination.File{Name: name, Size: int64(len(b))})
	}
	return files, s.err
}

func (s *memStore) Write(ctx context.Context, name string, fill func(io.Writer) error, check func(io.Reader) error) error {
	s.mu.Lock()
	s.writes++
	err, damage, hangs := s.err, s.damage, s.hangs
	s.mu.Unlock()
	if hangs != nil {
		select {
		case <-hangs:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	var b bytes.Buffer
	if err = errors.Join(err, fill(&b)); err != nil {
		return err
	}
	if damage {
		b.Bytes()[b.Len()-20] ^= 1
	}
	if err := check(bytes.NewReader(b.Bytes())); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files[name] = b.Bytes()
	if s.unreadable {
		return destination.ErrUnverified
	}
	return nil
}

func (s *memStore) Read(context.Context, string, func(io.Reader) error) error {
	panic("unexpected call to Read")
}

func (s *memStore) Remove(_ context.Context, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if name == s.locked {
		return fs.ErrPermission
	}
	delete(s.files, name)
	return s.err
}

func (s *memStore) Close() error { return nil }

func (s *memStore) set(f func(*memStore)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(s)
}

func (s *memStore) names() (all []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.files {
		all = append(all, name)
	}
	slices.Sort(all)
	return all
}

// cluster holds the agents of two nodes, at most one of which is the leader.
type cluster struct {
	shelf  *memStore
	agents [2]*Agent

	mu      sync.Mutex
	leader  int // -1 for none
	changed chan struct{}
}

func newCluster(t *testing.T, o options.Backup) *cluster {
	c := &cluster{shelf: &memStore{files: map[string][]byte{}}, leader: -1, changed: make(chan struct{})}
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	for i := range c.agents {
		c.agents[i] = New(Config{
			Options: o.WithDefaults(), Open: func(context.Context) (destination.Store, error) { return c.shelf, nil }, Prefix: func() string { return "c-1-" }, Logger: hclog.NewNullLogger(),
			Withdrawals: NewWithdrawals(),
			Leads: func() (bool, <-chan struct{}) {
				c.mu.Lock()
				defer c.mu.Unlock()
				return c.leader == i, c.changed
			},
			Save: func(_ context.Context, w io.Writer) error {
				m := kv.New()
				return backup.Write(w, backup.Meta{Cluster: "c", Created: time.Now(), Partitions: []backup.Partition{{Name: "default"}}}, []*kv.Export{m.Export()})
			},
		})
		wg.Go(func() { c.agents[i].Run(ctx) })
	}
	t.Cleanup(func() { cancel(); wg.Wait() })
	return c
}

// lead makes node i the leader. -1 means no leader.
func (c *cluster) lead(i int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leader = i
	close(c.changed)
	c.changed = make(chan struct{})
}

// after advances time by d and returns the number of archives.
func (c *cluster) after(d time.Duration) int {
	synctest.Sleep(d) // virtual time
	return len(c.shelf.names())
}

func TestLeaderBacksUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, options.Backup{Interval: "1h", RetainCount: 4})
		if n := c.after(time.Hour); n != 0 {
			t.Fatalf("%d backups without a leader", n)
		}
		c.lead(0)
		if n := c.after(time.Second); n != 1 {
			t.Fatalf("%d backups after the first election", n)
		}
		if n := c.after(2 * time.Hour); n != 3 {
			t.Fatalf("%d backups after two hours", n)
		}
		// A new leader continues the schedule.
		c.after(30 * time.Minute)
		c.lead(1)
		if n := c.after(29 * time.Minute); n != 3 {
			t.Fatalf("the new leader took a backup too early: %d backups", n)
		}
		if n := c.after(2 * time.Minute); n != 4 {
			t.Fatalf("%d backups when the new leader's first is due", n)
		}
		if n := c.after(24 * time.Hour); n != 4 || c.shelf.writes != 28 {
			t.Fatalf("%d of %d backups are left, want 4 of 28", n, c.shelf.writes)
		}
		c.after(listInterval)
		for i, a := range c.agents {
			s := a.Status()
			if names := c.shelf.names(); s.Last == nil || s.Last.Name != names[3] || s.Last.Size != int64(len(c.shelf.files[names[3]])) || s.Count != 4 || s.Failure != nil || s.Next.Sub(s.Last.Begun).Round(time.Second) != time.Hour {
				t.Errorf("agent %d reports %+v for %v", i, s, names)
			}
		}
	})
}

// It fails if requested backups move the schedule, count toward the retention, or never expire.
func TestRequestedBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, options.Backup{Interval: "1h", RetainCount: 2})
		c.lead(0)
		for range 3 {
			c.after(19 * time.Minute)
			made, meta, err := c.agents[1].Take(t.Context())
			if err != nil || meta.Cluster != "c" || c.agents[1].Status().Last.Name != made.Name {
				t.Fatalf("a follower took %+v: %v", made, err)
			}
			if at, ok := backup.StartTime("c-1-", made.Name); !ok || !at.Equal(made.Begun) {
				t.Errorf("%s is dated %v, want %v", made.Name, at, made.Begun)
			}
		}
		if n := c.after(4 * time.Minute); n != 5 {
			t.Errorf("after an hour: %v, want two scheduled and three requested backups", c.shelf.names())
		}
		if n := c.after(2 * time.Hour); n != 2 || slices.ContainsFunc(c.shelf.names(), backup.IsRequested) {
			t.Errorf("after three hours: %v, want two scheduled backups", c.shelf.names())
		}
	})
}

func TestFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, options.Backup{Interval: "1h", RetainCount: 1})
		c.lead(0)
		c.after(time.Second)
		last := c.shelf.names()
		full := errors.New("no room here")
		c.shelf.set(func(s *memStore) { s.err = full })
		c.after(3 * time.Hour)
		if s := c.agents[0].Status(); !errors.Is(s.Failure, full) || s.Last == nil || s.Last.Name != last[0] {
			t.Errorf("leader's status with a full destination: %+v", s)
		}
		if s := c.agents[1].Status(); !errors.Is(s.Failure, full) {
			t.Errorf("follower's status with a full destination: %+v", s)
		}
		// A backup that fails verification is discarded, and the last good one is kept.
		c.shelf.set(func(s *memStore) { s.err, s.damage = nil, true })
		c.after(3 * time.Hour)
		if s := c.agents[0].Status(); !errors.Is(s.Failure, checksum.ErrDamaged) || !slices.Equal(c.shelf.names(), last) {
			t.Errorf("after corruption: archives %v, status %+v", c.shelf.names(), s)
		}
		c.shelf.set(func(s *memStore) { s.damage = false })
		c.after(time.Hour)
		if s := c.agents[0].Status(); s.Failure != nil || len(c.shelf.names()) != 1 || slices.Equal(c.shelf.names(), last) {
			t.Errorf("after recovery: archives %v, status %+v", c.shelf.names(), s)
		}
	})
}

// A backup in progress is canceled when its node loses leadership or the destination stalls.
func TestBackupIsCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, options.Backup{})
		c.shelf.hangs = make(chan struct{})
		c.lead(0)
		c.after(time.Second)
		if s := c.agents[0].Status(); s.Running.IsZero() {
			t.Fatalf("status does not show a running backup: %+v", s)
		}
		c.lead(-1)
		c.after(time.Second)
		if s := c.agents[0].Status(); !s.Running.IsZero() || s.Failure != nil {
			t.Errorf("status after losing leadership: %+v", s)
		}
		c.lead(1)
		c.after(stallTimeout + time.Second)
		if s := c.agents[1].Status(); !s.Running.IsZero() || !errors.Is(s.Failure, errStalled) {
			t.Errorf("status after the destination stalled: %+v", s)
		}
		close(c.shelf.hangs)
		if n := c.after(2 * time.Minute); n != 1 {
			t.Errorf("%d backups after the destination recovered, want 1", n)
		}
	})
}

func TestEncryptedBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id, err := age.GenerateX25519Identity()
		if err != nil {
			t.Fatal(err)
		}
		c := newCluster(t, options.Backup{RetainCount: 2, Recipients: id.Recipient().String()})
		plain := backup.Name("c-1-", time.Now().Add(-time.Minute))
		c.shelf.set(func(s *memStore) { s.files[plain] = nil })
		c.lead(0)
		if n := c.after(time.Second); n != 2 {
			t.Fatalf("a recent unencrypted backup delays the first encrypted one: %v", c.shelf.names())
		}
		c.lead(1)
		c.after(time.Hour)
		good := c.shelf.names()
		if len(good) != 2 || c.shelf.writes != 2 {
			t.Fatalf("after %d backups there are %v", c.shelf.writes, good)
		}
		for _, name := range good {
			file := c.shelf.files[name]
			if _, err := backup.Read(bytes.NewReader(file), backup.Visitor{}); !errors.Is(err, backup.ErrForeign) || !strings.HasSuffix(name, ".snap.age") {
				t.Errorf("%s is not encrypted: %v", name, err)
			}
			r, err := backupcrypt.Decrypt(bytes.NewReader(file), backupcrypt.Identity(id.String()))
			if err == nil {
				_, err = backup.Read(r, backup.Visitor{})
			}
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		// The servers do not have the private key, but still detect a damaged archive before they delete an older one.
		c.shelf.set(func(s *memStore) { s.damage = true })
		c.after(3 * time.Hour)
		if s := c.agents[1].Status(); !errors.Is(s.Failure, backupcrypt.ErrDamaged) || !slices.Equal(c.shelf.names(), good) {
			t.Errorf("after damage there are %v, and the status is %+v", c.shelf.names(), s)
		}
	})
}

func TestRefusedDeleteIsNotAFailedBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, options.Backup{RetainCount: 1})
		locked, older := backup.Name("c-1-", time.Now().Add(-2*time.Hour)), backup.Name("c-1-", time.Now().Add(-3*time.Hour))
		c.shelf.set(func(s *memStore) { s.files[locked], s.files[older], s.locked = nil, nil, locked })
		c.lead(0)
		for _, wait := range []time.Duration{time.Second, 30 * time.Minute} {
			if n, s := c.after(wait), c.agents[0].Status(); n != 2 || s.Failure != nil || !errors.Is(s.Retention, fs.ErrPermission) {
				t.Errorf("there are %v, and the status is %+v", c.shelf.names(), s)
			}
		}
		c.shelf.set(func(s *memStore) { s.locked = "" })
		if n, s := c.after(time.Hour), c.agents[0].Status(); n != 1 || s.Retention != nil {
			t.Errorf("after the lock has expired there are %v, and the status is %+v", c.shelf.names(), s)
		}
	})
}

func TestUnverifiedBackupExpiresNothingAndStaysAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, options.Backup{Interval: "1h", RetainCount: 1})
		c.shelf.set(func(s *memStore) { s.unreadable = true })
		c.lead(0)
		if n, s := c.after(150*time.Minute), c.agents[0].Status(); n != 3 || !errors.Is(s.Failure, destination.ErrUnverified) {
			t.Errorf("there are %v, and the status is %+v", c.shelf.names(), s)
		}
		c.shelf.set(func(s *memStore) { s.unreadable = false })
		if n, s := c.after(time.Hour), c.agents[0].Status(); n != 1 || s.Failure != nil {
			t.Errorf("after a verified backup there are %v, and the status is %+v", c.shelf.names(), s)
		}
	})
}

// The time of a loss must not advance with later listings, or those of another server would never be newer.
func TestDisappearanceOfTheNewestArchiveIsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, options.Backup{Interval: "1h", RetainCount: 2})
		c.lead(0)
		c.after(2*time.Hour + 11*time.Minute)
		for i, a := range c.agents {
			if lost := a.Status().Lost; !lost.IsZero() {
				t.Errorf("agent %d has lost an archive at %v, although only old ones were deleted", i, lost)
			}
		}
		newest, deleted := c.agents[1].Status().Last.Name, time.Now()
		c.shelf.set(func(s *memStore) { delete(s.files, newest) })
		c.after(3 * listInterval)
		if delay := c.agents[1].Status().Lost.Sub(deleted); delay < 0 || delay > listInterval {
			t.Errorf("the loss was recorded %v after the deletion", delay)
		}
	})
}

func TestExtraBackupFollowsWithdrawal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, options.Backup{Interval: "1h", RetainCount: 3})
		withdraw := func() { c.agents[0].cfg.Withdrawals.Note(time.Now()) }
		c.lead(0)
		c.after(2*time.Hour + 10*time.Minute)
		regular := c.shelf.names()

		withdraw()
		if n := c.after(extraDelay - time.Second); n != 3 {
			t.Fatalf("%d backups before the delay has passed", n)
		}
		if n := c.after(2 * time.Second); n != 4 {
			t.Fatalf("%d backups after the delay", n)
		}
		for range 40 {
			withdraw()
			c.after(time.Minute)
		}
		lastWithdrawal := time.Now().Add(-time.Minute)
		c.after(extraSpacing)
		names := c.shelf.names()
		if len(names) != 4 || !slices.Equal(names[:3], regular) {
			t.Fatalf("withdrawals have changed the backups from %v to %v", regular, names)
		}
		if last := c.agents[0].Status().Last; last.Begun.Before(lastWithdrawal) || c.shelf.writes > 4+40/5+1 {
			t.Errorf("the last of %d backups is %v, and the last withdrawal was at %v", c.shelf.writes, last, lastWithdrawal)
		}

		c.after(5 * time.Minute) // beyond the full hour
		if names := c.shelf.names(); len(names) != 3 || !slices.Equal(names[:2], regular[1:]) {
			t.Errorf("after the next regular backup, %v have become %v", regular, names)
		}
	})
}
