// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/agent"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// backups has the agent that backs the cluster up, while there is one.
type backups struct {
	mu  sync.Mutex // held while is changes
	now atomic.Pointer[backingUp]
	// shown: there are metrics of them. It is measure's.
	shown bool
}

// backingUp is an agent that runs, and what it was told.
type backingUp struct {
	options options.Backup
	agent   *agent.Agent
	stop    func()
}

// SetBackup has a running node back the cluster up as b says, where it leads the partition "default"; without a
// destination it does not. A backup under way is given up where b is another one.
func (n *Node) SetBackup(b options.Backup) error {
	if b.Destination != "" {
		b = b.WithDefaults()
		if refused := b.Validate(); refused != nil {
			return fmt.Errorf("%w: %w", ErrConfig, refused)
		}
	}
	s := &n.backups
	s.mu.Lock()
	defer s.mu.Unlock()
	if is := s.now.Load(); is != nil && is.options == b {
		return nil
	}
	s.endLocked()
	if b.Destination == "" {
		return nil
	}
	a := agent.New(agent.Config{
		Options: b, Open: func(ctx context.Context) (destination.Store, error) { return destination.Open(ctx, b) }, Prefix: n.backupPrefix, Leads: n.leadsBackups, Save: n.saveTo,
		Logger: n.log.Named("backup"),
	})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{}) // closed when the agent has ended
	go func() {
		defer close(ended)
		a.Run(ctx)
	}()
	s.now.Store(&backingUp{b, a, func() {
		cancel()
		select {
		case <-ended:
		case <-time.After(backupEnd): // the kernel holds a call: nobody waits for a destination's disk
		}
	}})
	return nil
}

// backupEnd is how long an agent may take to end.
const backupEnd = time.Second

func (s *backups) endLocked() {
	if is := s.now.Swap(nil); is != nil {
		is.stop()
	}
}

func (s *backups) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endLocked()
}

// backupPrefix returns the prefix of the backups of the current lineage. A recovery of any partition changes it.
func (n *Node) backupPrefix() string {
	bootstrap := lineage.ID{Founders: n.ordered[0].lineage.Record().ID.Founders}
	recovery := ""
	for _, st := range n.ordered {
		recovery += lineage.ID{Recoveries: st.lineage.Record().ID.Recoveries}.String()
	}
	return backup.LineagePrefix(backup.NamePrefix(n.cfg.Cluster, n.cfg.ClusterID), bootstrap.String(), recovery)
}

// leadsBackups tells whether this node makes the cluster's backups.
func (n *Node) leadsBackups() (leads bool, changed <-chan struct{}) {
	v := n.partitions[PartitionName(0)].view.Load()
	return v.self && v.ready, v.changed
}

// saveTo writes an archive of all partitions.
func (n *Node) saveTo(ctx context.Context, w io.Writer) error {
	a, _, err := n.Archive(ctx, "", contract.Consistent)
	if err != nil {
		return err
	}
	_, err = a.WriteTo(w)
	return errors.Join(err, a.Close())
}
