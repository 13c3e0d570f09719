// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
)

// Intact returns the snapshots that are not known to be corrupt, the newest first. It reads memory only.
func (s *Snapshots) Intact() (metas []raft.SnapshotMeta) {
	for _, one := range s.list() {
		if one.corrupt == nil {
			metas = append(metas, one.meta.SnapshotMeta)
		}
	}
	return metas
}

// Newest returns the last entry of the newest snapshot, even if that is corrupt, or zeros.
func (s *Snapshots) Newest() (index, term uint64) {
	all := s.list()
	if len(all) == 0 {
		return 0, 0
	}
	return all[0].index, all[0].term
}

// Export writes the state of a snapshot to w. If the state is corrupt, it fails before it has written the last bytes.
func (s *Snapshots) Export(id string, w io.Writer) error {
	var meta *snapshotMeta
	s.update(id, func(found *snapshot) { meta = found.meta })
	if meta == nil {
		return fmt.Errorf("snapshot %q: %w", id, fs.ErrNotExist)
	}
	state, err := openState(s.openFile, s.path(id), meta)
	if err == nil {
		_, err = io.CopyBuffer(w, state, make([]byte, readStep))
		err = errors.Join(err, state.Close())
	}
	if s.markCorrupt(id, err) {
		s.onCorrupt(err)
	}
	return err
}

// Import atomically and durably adds another server's snapshot, whose state write supplies. Raft must not be running.
func (s *Snapshots) Import(meta raft.SnapshotMeta, write func(io.Writer) error) error {
	sink, err := s.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, peerEncoder{})
	if err != nil {
		return err
	}
	if err := write(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// RaiseTerm raises the stored term to that of the newest snapshot, which is later if it was imported. Raft does the same
// when it receives a snapshot. Call it after the journal is replayed, and before raft starts.
func RaiseTerm(stable raft.StableStore, snaps raft.SnapshotStore) error {
	list, err := snaps.List() // newest first
	if err != nil || len(list) == 0 {
		return err
	}
	key := []byte(raftkey.CurrentTerm)
	term, err := stable.GetUint64(key)
	if err != nil || term >= list[0].Term {
		return nil //nolint:nilerr // raft reads the term next, and tells a missing one from an error
	}
	return stable.SetUint64(key, list[0].Term)
}

// peerEncoder is the one method of a transport that raft's snapshot store calls.
type peerEncoder struct{ raft.Transport }

func (peerEncoder) EncodePeer(_ raft.ServerID, address raft.ServerAddress) []byte {
	return []byte(address)
}
