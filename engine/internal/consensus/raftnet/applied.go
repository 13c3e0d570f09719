// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// Raft trusts every leader to have all committed entries. The transport lets package applied check that first. A leader states
// its log with each snapshot, and with each append outside a pipeline. One of those succeeds before a pipeline starts.

// refusesLeader fails a request whose leader lacks entries that this server has applied, and reports whether it has.
func (t *Transport) refusesLeader(rpc raft.RPC) bool {
	var err error
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		err = t.applied.CheckAppend(req)
	case *raft.InstallSnapshotRequest:
		err = t.applied.CheckSnapshot(req)
	}
	if err != nil {
		rpc.Respond(nil, err)
	}
	return err != nil
}

// trackInstallation returns a request that informs the tracker when raft starts to read its snapshot.
func (t *Transport) trackInstallation(rpc raft.RPC) raft.RPC {
	if req, ok := rpc.Command.(*raft.InstallSnapshotRequest); ok {
		rpc.Reader = checkedReader{rpc.Reader, sync.OnceValue(func() error { return t.applied.Installing(req) })}
	}
	return rpc
}

// A checkedReader fails unless its check succeeds.
type checkedReader struct {
	io.Reader
	check func() error
}

// Read implements io.Reader.
func (r checkedReader) Read(p []byte) (int, error) {
	if err := r.check(); err != nil {
		return 0, err
	}
	return r.Reader.Read(p)
}
