// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// JoinAs durably gives the store of an empty log a new server ID.
func (l *Log) JoinAs(id string) error {
	if err := store.SetServerID(l.StorePath, id); err != nil {
		return err
	}
	l.store.joining.Store(true)
	return nil
}

// ResumeJoin is for a server that has joined and starts with a log. An earlier process, or release, may not have recorded
// that log. It is recorded in the background, so that a full disk does not prevent the start.
func (l *Log) ResumeJoin() { l.store.joining.Store(l.WasJoining()) }

// WasJoining reports whether the previous process stopped between JoinAs and its first entry, which explains an empty log.
// The first entry is recorded up to levelInterval after it is applied.
func (l *Log) WasJoining() bool {
	return l.Existed && l.Identity.ServerID != "" && !slices.Contains(l.Identity.Bootstrapped, l.Partition)
}

// recordJoin records that the i-th store has received a log, if it was joining.
func (c *settingsCache) recordJoin(i int) {
	s := c.stores[i]
	if !s.joining.Load() {
		return
	}
	if err := store.MarkBootstrapped(s.cfg.Path, store.PartitionName(i)); err != nil {
		c.log.Debug("could not record in the store's directory that it has a log", "store", s.cfg.Path, "error", err)
		return
	}
	s.joining.Store(false)
}
