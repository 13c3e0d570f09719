// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// slowRead wraps disks and their log so that the first log read is delayed.
type slowRead struct {
	node.Disks
	logstore.Store
	takes time.Duration
	read  atomic.Bool
}

func (s *slowRead) OpenLog(dir string, o logstore.Options) (_ logstore.Store, warning string, err error) {
	s.Store, warning, err = s.Disks.OpenLog(dir, o)
	return s, warning, err
}

func (s *slowRead) GetLog(index uint64, e *raft.Log) error {
	if !s.read.Swap(true) {
		time.Sleep(s.takes)
	}
	return s.Store.GetLog(index, e)
}

// TestLongStart checks that a node with a large store may take more than 40 s to start, and still detects a hung disk.
func TestLongStart(t *testing.T) {
	tier.Costly(t)
	for name, tc := range map[string]struct {
		size  int64
		takes time.Duration
		want  error
	}{
		"large and slow": {5 << 30, 2 * time.Minute, nil},
		"small and slow": {0, 2 * time.Minute, failover.ErrHung},
		"large and hung": {5 << 30, time.Hour, failover.ErrHung},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				err := startWith(t, tc.size, func(cfg *node.Config, ds disks) { cfg.Disks = &slowRead{Disks: ds, takes: tc.takes} })
				if !errors.Is(err, tc.want) {
					t.Errorf("got %v, want %v", err, tc.want)
				}
			})
		})
	}
}

// slowConversion wraps disks so that converting a log consists of steps that each take the same time. Like a disk
// operation, a step cannot be canceled.
type slowConversion struct {
	node.Disks
	steps int
	takes time.Duration
	ended atomic.Bool
}

// OpenLog gives the node a log in the other backend.
func (s *slowConversion) OpenLog(dir string, o logstore.Options) (logstore.Store, string, error) {
	o.Backend = logstore.WAL
	return s.Disks.OpenLog(dir, o)
}

func (s *slowConversion) ConvertLog(ctx context.Context, _ string, o logstore.Options) (logstore.Conversion, error) {
	for range s.steps {
		time.Sleep(s.takes)
		o.Watchdog.Progress()
		if err := ctx.Err(); err != nil {
			return logstore.Conversion{}, err
		}
	}
	s.ended.Store(true)
	return logstore.Conversion{}, nil
}

// TestLongConversion checks that a conversion continues while it makes progress. After a stall the node starts with its
// old log, and a hung disk fails the start.
func TestLongConversion(t *testing.T) {
	tier.Costly(t)
	for name, tc := range map[string]struct {
		size      int64
		steps     int
		takes     time.Duration
		converted bool
		want      error
	}{
		"small and slow":    {0, 30, 10 * time.Second, true, nil},
		"large and slow":    {5 << 30, 8, 2 * time.Minute, true, nil},
		"small and stalled": {0, 1, 30 * time.Second, false, nil},
		"small and hung":    {0, 1, 2 * time.Minute, false, failover.ErrHung},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				slow := slowConversion{steps: tc.steps, takes: tc.takes}
				err := startWith(t, tc.size, func(cfg *node.Config, ds disks) {
					slow.Disks = ds
					cfg.Disks, cfg.ConvertLog, cfg.RaftLogStore.Backend = &slow, true, string(logstore.BoltDB)
				})
				if !errors.Is(err, tc.want) || slow.ended.Load() != tc.converted {
					t.Errorf("converted: %t, %v; want %t, %v", slow.ended.Load(), err, tc.converted, tc.want)
				}
			})
		})
	}
}

// startWith starts and stops a single server whose store appears to hold size bytes.
func startWith(t *testing.T, size int64, change func(*node.Config, disks)) error {
	t.Helper()
	w := newWorld(t, schedule.Cluster{Servers: 1, Side: true})
	s := w.all[0]
	hole := filepath.Join(s.raftDir("default"), "much")
	if err := errors.Join(os.MkdirAll(filepath.Dir(hole), 0o700), os.WriteFile(hole, nil, 0o600), os.Truncate(hole, size)); err != nil {
		t.Fatal(err)
	}
	cfg := s.config(s.mu.now)
	change(&cfg, s.disks)
	n, err := node.Start(context.Background(), cfg)
	if err != nil {
		return err
	}
	return n.Shutdown(context.Background())
}
