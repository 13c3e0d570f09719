// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"
)

// A follower that cannot read an applied entry, or has compacted it, rejects an append that follows it. The leader then goes
// back until it sends its snapshot, however old that is. Raft installs any snapshot and removes the log, including entries that
// were committed with this server's acknowledgement. So the follower rejects a snapshot that is older than its state, and
// the leader takes a new one.

// isOutdatedSnapshot reports whether a request would install a snapshot that lacks applied entries.
func (t *Transport) isOutdatedSnapshot(rpc raft.RPC) bool {
	req, ok := rpc.Command.(*raft.InstallSnapshotRequest)
	return ok && t.raft != nil && req.LastLogIndex < t.raft.Applied()
}

// SnapshotSpace decides about the disk space for snapshots that are transferred. Its methods must not block.
type SnapshotSpace interface {
	// Offered returns an error unless this server has space for its leader's snapshot of that many bytes.
	Offered(size int64) error
	// TransferFailed reports that a follower has not installed this server's snapshot, perhaps for lack of space.
	TransferFailed()
}

// checkSpace returns an error if a request would install a snapshot that does not fit. Raft does not pass the size to its store.
func (t *Transport) checkSpace(rpc raft.RPC) error {
	req, ok := rpc.Command.(*raft.InstallSnapshotRequest)
	if !ok || t.space == nil {
		return nil
	}
	if term, _ := t.following(); req.Term < term { // raft rejects it
		return nil
	}
	return t.space.Offered(req.Size)
}

// rejectSnapshot responds without raft. A leader that receives no reason concludes that its snapshot is outdated.
func (t *Transport) rejectSnapshot(rpc raft.RPC, reason error) {
	_, err := io.Copy(io.Discard, rpc.Reader) // the leader reads the response only after it has sent everything
	term, _ := t.following()
	rpc.Respond(&raft.InstallSnapshotResponse{Term: term}, errors.Join(reason, err))
}

// InstallSnapshot implements raft.Transport.
func (t *Transport) InstallSnapshot(
	id raft.ServerID, addr raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	t.pauseIfClosed()
	if t.HasGivenUp(args.Term) {
		*resp = raft.InstallSnapshotResponse{Term: args.Term + 1} // as in refuseAppend
		return nil
	}
	return t.sendSnapshot(id, addr, args, resp, data)
}

// sendSnapshot sends a snapshot. If the follower rejects it, it takes a new one for raft's next attempt.
func (t *Transport) sendSnapshot(
	id raft.ServerID, addr raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	err := t.NetworkTransport.InstallSnapshot(id, target(id, addr), t.applied.StateSnapshot(args), resp, data)
	if err != nil && t.space != nil {
		t.space.TransferFailed()
	}
	if err != nil || resp.Success || resp.Term > args.Term || t.raft.Applied() <= args.LastLogIndex {
		return err
	}
	return t.await(t.raft.Load().Snapshot())
}
