// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import "github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"

// Errors that a Backend returns, wrapped, and the status code of each.
var (
	// ErrNoLeader: no leader was found within the retry window. 500, with Consul's text "No cluster leader".
	ErrNoLeader = contract.ErrNoLeader
	// ErrNoPartition: the cluster has no such partition. 404.
	ErrNoPartition = contract.ErrNoPartition
	// ErrOutcomeUnknown: a leader received the write and did not respond in time; it may or may not be applied. 500.
	ErrOutcomeUnknown = contract.ErrOutcomeUnknown
	// ErrStopping: the node shut down during the request; a write may or may not be applied. 503.
	ErrStopping = contract.ErrStopping
	// ErrNotReady: the node is starting, catching up or out of service; the request had no effect. 503, with NotReadyHeader.
	ErrNotReady = contract.ErrNotReady
	// ErrRefused: the cluster's current state does not allow the request. 409.
	ErrRefused = contract.ErrRefused
	// ErrBadArchive: the snapshot is corrupt or has an unsupported version. 400.
	ErrBadArchive = contract.ErrBadArchive
	// ErrCutOff: the rest of a list is unavailable. The list is restarted if the client has received nothing;
	// otherwise the connection is closed.
	ErrCutOff = contract.ErrCutOff
	// ErrNoSession: the session does not exist or has been invalidated.
	ErrNoSession = contract.ErrNoSession
)

type (
	// Consistency is the consistency mode of a read.
	Consistency = contract.Consistency
	// Meta holds the values of the X-Consul headers of a read.
	Meta = contract.Meta
	// Members are the servers of a partition, as its leader sees them.
	Members = contract.Members
	// Member is one server of Members.
	Member = contract.Member
	// RestoreOptions select what to restore.
	RestoreOptions = contract.RestoreOptions
)

const (
	// Default reads are served by the leader under its lease.
	Default = contract.Default
	// Consistent reads are served by the leader after a majority has confirmed it.
	Consistent = contract.Consistent
	// Stale reads are served from the local state of any server.
	Stale = contract.Stale
)

const (
	// SerfHealth is the ID of the health check that reports whether a node is alive.
	SerfHealth = contract.SerfHealth
	// ServersName is the name and the ID of the service that the cluster's servers provide.
	ServersName = contract.ServersName
)
