// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package contract

import (
	"errors"
	"fmt"
)

// Errors of requests. They are returned wrapped; request.Node.WriteError maps each to a status code.
var (
	// ErrNoLeader means that no leader was found within the retry window. The request had no effect.
	ErrNoLeader = errors.New("No cluster leader") //nolint:staticcheck // Consul's text
	// ErrNoPartition means that the cluster has no partition of the given name.
	ErrNoPartition = errors.New("no such partition")
	// ErrOutcomeUnknown means that a leader received the write and did not respond within the retry window.
	ErrOutcomeUnknown = errors.New("the outcome of the write is unknown")
	// ErrStopping means that the node shut down during the request. A write may or may not be applied.
	ErrStopping = errors.New("the node is stopping: try another one")
	// ErrNotReady means that the node is starting, catching up or out of service. The request had no effect.
	ErrNotReady = errors.New("this node is not ready")
	// ErrSetupPending means that a new cluster accepts no clients yet.
	ErrSetupPending = fmt.Errorf("%w: the cluster accepts no clients until its restore and ACL setup are complete: "+
		"wait for the apply that creates it, or run that apply again", ErrNotReady)
	// ErrMigrationPending means that a migration has closed the cluster.
	ErrMigrationPending = fmt.Errorf("%w: the cluster accepts no clients until the migration into it is complete", ErrNotReady)
	// ErrNotMember means that a new server has not joined a partition yet.
	ErrNotMember = fmt.Errorf("%w: it is still joining the cluster: retry, or use another node", ErrNotReady)
	// ErrBusy means that a queue was full. The request had no effect.
	ErrBusy = errors.New("the node is overloaded and did not process the request: send fewer concurrent requests")
	// ErrRefused means that the cluster's current state does not allow the request.
	ErrRefused = errors.New("refused")
	// ErrLevel means that the partition's format level does not allow the operation yet.
	ErrLevel = fmt.Errorf("%w: the format level is too low", ErrRefused)
	// ErrBadArchive means that a snapshot is corrupt or has an unsupported version.
	ErrBadArchive = errors.New("the snapshot cannot be used")
	// ErrNoBackup means that the cluster's destination has no backup of this cluster with the given name.
	ErrNoBackup = errors.New("no such backup")
	// ErrCutOff means that the remaining pages of a list are no longer available.
	ErrCutOff = errors.New("the list was truncated")
	// ErrNoSession means that the session does not exist or has been invalidated.
	ErrNoSession = errors.New("no such session")
	// ErrNotLeader means that a call for the leader did not reach one. It had no effect, and clients never see it.
	ErrNotLeader = errors.New("this server does not lead")
)

// SecondClusterReason is the error of a partition whose server has stopped serving a second cluster.
const SecondClusterReason = "quarantined: this server has started a second cluster, and is a member of another"

// ErrLogDamaged means that an entry of the raft log cannot be read.
var ErrLogDamaged = errors.New("the raft log is corrupt")

// RequireLevel returns ErrLevel, with the remedy, if a partition's level is below the one that a change needs.
func RequireLevel(level, needed uint64) error {
	if level < needed {
		return fmt.Errorf("%w: the cluster is at level %d, and this requires level %d: once all servers are upgraded, run `holdfast operator level -raise`", ErrLevel, level, needed)
	}
	return nil
}
