// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
)

// slowRead is disks, and their log, of which the first read takes its time.
type slowRead struct {
	*disks
	logstore.Store
	takes time.Duration
	read  atomic.Bool
}

func (s *slowRead) OpenLog(dir string, o logstore.Options) (_ logstore.Store, warning string, err error) {
	s.Store, warning, err = s.disks.OpenLog(dir, o)
	return s, warning, err
}

func (s *slowRead) GetLog(index uint64, e *raft.Log) error {
	if !s.read.Swap(true) {
		time.Sleep(s.takes)
	}
	return s.Store.GetLog(index, e)
}

// TestLongStart: a node with much to read has more than 40 s for it, and still notices a disk that hangs.
func TestLongStart(t *testing.T) {
	for name, tc := range map[string]struct {
		size  int64
		takes time.Duration
		want  error
	}{
		"much, and slow":   {5 << 30, 2 * time.Minute, nil},
		"little, and slow": {0, 2 * time.Minute, failover.ErrHung},
		"much, and hung":   {5 << 30, time.Hour, failover.ErrHung},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			bubble(t, func(t *testing.T) {
				w, err := newWorld(dir, rand.New(rand.NewPCG(1, 1)), false)
				if err != nil {
					t.Fatal(err)
				}
				w.servers = w.servers[:1]
				s := w.all[0]
				hole := filepath.Join(s.storeDir(), "raft", "default", "much")
				if err := errors.Join(os.MkdirAll(filepath.Dir(hole), 0o700), os.WriteFile(hole, nil, 0o600), os.Truncate(hole, tc.size)); err != nil {
					t.Fatal(err)
				}
				cfg := s.config(s.mu.now)
				cfg.Disks = &slowRead{disks: s.mu.now.disks, takes: tc.takes}
				n, err := node.Start(context.Background(), cfg)
				if err == nil {
					err = n.Shutdown(context.Background())
				}
				if !errors.Is(err, tc.want) {
					t.Errorf("got %v, want %v", err, tc.want)
				}
			})
		})
	}
}
