// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
)

// sweptCluster implements baddisk.Cluster in virtual time.
type sweptCluster struct {
	c        *Cluster
	machines map[string]*machine
	still    chan struct{} // held during whileStill; depth 1; never closed
}

// sweptTrailingLogs is how many entries a log keeps before a snapshot.
const sweptTrailingLogs = 2

func newSweptCluster(t *testing.T, cell baddisk.Cell) *sweptCluster {
	c := newStopped(t, Options{Dir: memoryDir(t), Stores: len(cell.Partitions()), Side: cell.Mode == node.FailoverSideDisk})
	s := &sweptCluster{c: c, machines: map[string]*machine{}, still: make(chan struct{}, 1)}
	for _, name := range c.names {
		cfg := c.Config(name)
		cfg.Timing = node.Timing{TrailingLogs: sweptTrailingLogs}
		cfg.RaftLogStore.Backend = cell.Backend
		cfg.Failover.Mode = cell.Mode
		cfg.Failover.JournalFileSize = 128 << 10
		s.machines[name] = newMachine(s, name, cell.PowerCut)
	}
	for _, m := range s.machines {
		m.start()
	}
	t.Cleanup(func() { s.haltAll(errDiscarded) })
	return s
}

// memoryDir returns a temporary directory, in memory if possible: real flushes would take most of the time.
func memoryDir(t *testing.T) string {
	const needed = 1 << 30 // a container has 64 MiB by default
	var stat syscall.Statfs_t
	err := syscall.Statfs("/dev/shm", &stat)
	if err != nil || stat.Bavail*uint64(stat.Bsize) < needed {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp("/dev/shm", "holdfast-sweep-") //nolint:usetesting // t.TempDir cannot choose the file system
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// whileStill calls f while no goroutine is in the middle of a file operation.
func (s *sweptCluster) whileStill(f func()) {
	s.still <- struct{}{}
	defer func() { <-s.still }()
	synctest.Wait()
	f()
}

// connect takes a machine off the network, or puts it back. Call it from whileStill.
func (s *sweptCluster) connect(m *machine, online bool) {
	m.offline = !online
	for _, other := range s.machines {
		s.c.Cut(m.name, other.name, m.offline || other.offline)
	}
}

func (s *sweptCluster) haltAll(cause error) {
	var halting sync.WaitGroup
	for _, m := range s.machines {
		halting.Go(func() { m.halt(cause) })
	}
	halting.Wait()
}

func (s *sweptCluster) Servers() (all []baddisk.Server) {
	for _, name := range s.c.names {
		dirs := map[baddisk.Disk]string{baddisk.Data: s.c.Data(name).dir, baddisk.Side: s.c.Side(name).dir}
		all = append(all, baddisk.Server{Name: name, Dirs: dirs})
	}
	return all
}

func (s *sweptCluster) Observe() (all []health.Node) {
	for _, name := range s.c.names {
		all = append(all, s.machines[name].observe())
	}
	return all
}

var errNotRunning = errors.New("the engine is not running")

func (s *sweptCluster) apply(ctx context.Context, server, partition string, cmd kv.Command) error {
	n := s.machines[server].engine.Load()
	if n == nil {
		return errNotRunning
	}
	result, err := n.Apply(ctx, partition, cmd)
	if err == nil && !result.OK {
		return fmt.Errorf("refused: %+v", result)
	}
	return err
}

func (s *sweptCluster) Set(ctx context.Context, setting, value string) error {
	return s.apply(ctx, "a", "default", kv.Command{Op: kv.OpSettings, Settings: map[string]*string{setting: &value}})
}

func (s *sweptCluster) Put(ctx context.Context, server, partition, key, value string) error {
	return s.apply(ctx, server, partition, kv.Command{Op: kv.OpPut, Key: key, Value: []byte(value)})
}

func (s *sweptCluster) List(ctx context.Context, server, partition string) (map[string]string, error) {
	n := s.machines[server].engine.Load()
	if n == nil {
		return nil, errNotRunning
	}
	if err := n.Ready(); err != nil { // it would forward the read
		return nil, err
	}
	answer, _, err := n.Read(ctx, partition, kv.Query{Kind: kv.QueryList}, httpapi.Stale)
	values := map[string]string{}
	for _, e := range answer.Entries {
		values[e.Key] = string(e.Value)
	}
	return values, err
}

func (s *sweptCluster) Snapshot() (err error) {
	var running []*raft.Raft
	for name, m := range s.machines {
		if m.engine.Load() == nil {
			continue
		}
		running = append(running, m.raft.Load())
		for i := range sweptTrailingLogs {
			err = errors.Join(err, s.Put(context.Background(), name, "default", "padding", fmt.Sprint(i)))
		}
	}
	time.Sleep(200 * time.Millisecond) // the followers learn the commit index
	for _, r := range running {
		err = errors.Join(err, r.Snapshot().Error())
	}
	return err
}

func (s *sweptCluster) Start(server string) { s.machines[server].start() }
func (s *sweptCluster) Stop(server string)  { s.machines[server].halt(errStopRequested) }
func (s *sweptCluster) CutPower()           { s.haltAll(errPowerCut) }

func (s *sweptCluster) Impair(server string, d baddisk.Disk, f baddisk.Fault) (end func() bool) {
	s.whileStill(func() { end = s.machines[server].devices[d].impair(f) })
	return end
}

func (s *sweptCluster) Damage(server string, f baddisk.Fault, change func()) {
	for _, d := range s.machines[server].devices {
		d.badSectors.Store(f == baddisk.ReadError)
	}
	s.whileStill(change)
}
