// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/bootstrap"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/membership"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/resolver"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/clientnode"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnsserver"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
)

// Types of Config that other packages of the engine declare.
type (
	// Server is one server of the cluster.
	Server = contract.Server
	// Network is how servers reach each other.
	Network = peernet.Network
	// TCP is the network of the operating system.
	TCP = peernet.TCP
	// Security authenticates the nodes of a cluster, and its clients, with certificates.
	Security = peernet.Security
	// CertificateRoles is a Security whose certificates distinguish servers from client nodes.
	CertificateRoles = peernet.Roles
	// CertificateLister is a Security whose certificates appear in the status, with a warning before they expire.
	CertificateLister = frontend.CertificateLister
	// CertificateRenewer is a Security that renews its own certificates, and reports failures in the status.
	CertificateRenewer = frontend.CertificateRenewer
	// Store is one store of the node.
	Store = stores.Store
	// Failover is wal_failover: where a store's log writes while its disk hangs.
	Failover = stores.Failover
	// Disks open the logs of a node.
	Disks = stores.Disks
	// Converter is implemented by Disks that can move a log to another backend.
	Converter = stores.Converter
	// OSDisks are the disks of the operating system.
	OSDisks = stores.OSDisks
	// Gossip configures how a node takes part in its cluster's gossip.
	Gossip = frontend.Gossip
	// Datacenter is another cluster, which serves the requests that name it with ?dc.
	Datacenter = frontend.Datacenter
	// LoadBalancer configures the listeners for a load balancer.
	LoadBalancer = frontend.LoadBalancer
	// Timing holds raft's timeouts. The defaults suit a LAN.
	Timing = contract.Timing
	// Limits restrict memory, data, connections and request rates. The zero value sets no data quota.
	Limits = admission.Limits
	// Rate is a limit in requests per second.
	Rate = admission.Rate
)

type (
	// Client is a client node: it holds no data, and relays requests to the servers.
	Client = clientnode.Client
	// A Founding is the cluster that a server bootstraps or joins.
	Founding = bootstrap.Founding
	// KnownServers is the content of ServersFile.
	KnownServers = bootstrap.KnownServers
)

// Files in the directory of a node's first store.
const (
	// ServersFile lists the servers that a node has discovered, if its configuration does not name them all.
	ServersFile = bootstrap.ServersFile
	// ResetFile holds the reset index that allows ACLs to be bootstrapped again.
	ResetFile = resolver.ResetFile
)

// SaveServers writes the ServersFile of a store.
func SaveServers(store string, k KnownServers) error { return bootstrap.SaveServers(store, k) }

// SavedServers reads the ServersFile of a store. It returns no servers if the file does not exist.
func SavedServers(store string) (k KnownServers, err error) { return bootstrap.SavedServers(store) }

// DNSOptions are Consul's dns_config, recursors and alt_domain. The zero value has Consul's defaults.
type DNSOptions = dnsserver.Options

var (
	// ErrBusy is returned by Apply and Read if a queue is full. The request had no effect.
	ErrBusy = contract.ErrBusy
	// ErrQuota is returned by Apply for a command that would add data beyond Limits.DataQuota. It had no effect.
	ErrQuota = admission.ErrQuota
	// ErrStopping is returned for requests that a shutdown interrupts.
	ErrStopping = contract.ErrStopping
	// ErrLogDamaged is returned by Start if an entry of the log cannot be read, or a file of a partition is corrupt and was
	// not repaired. In that case the error also wraps a *vfs.CorruptError.
	ErrLogDamaged = contract.ErrLogDamaged
	// ErrRepairPending is returned by Start if a file is corrupt, and the other servers do not permit the repair yet.
	// The caller should try again later.
	ErrRepairPending = membership.ErrRejoinLater
	// ErrLogLost is returned by Start if the log of a bootstrapped partition is gone, and with it votes and acknowledged entries.
	ErrLogLost = membership.ErrLogLost
	// ErrOrder is returned by Start if a store holds the log of a partition that does not match its position in
	// Config.Stores.
	ErrOrder = stores.ErrOrder
	// ErrPeers is returned by Start if peers.json cannot be used. Nothing was changed.
	ErrPeers = membership.ErrPeers
	// ErrStays is returned by Leave if the cluster needs the server's vote.
	ErrStays = membership.ErrStays
	// ErrFailed wraps the background failure that stopped a node. Wait returns it.
	ErrFailed = frontend.ErrFailed
)
