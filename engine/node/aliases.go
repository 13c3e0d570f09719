// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/bootstrap"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/membership"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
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
	// Restrictions are the security settings of a node.
	Restrictions = authz.Restrictions
	// ACLConfig is the acl block of a node's configuration.
	ACLConfig = acl.Config
	// Times limits the durations that clients may request.
	Times = request.Times
)

// Types in the methods of Node.
type (
	// Consistency is the consistency mode of a read.
	Consistency = contract.Consistency
	// Meta holds the values of the X-Consul headers of a read.
	Meta = contract.Meta
	// Members are the servers of a partition, as its leader sees them.
	Members = contract.Members
	// RestoreOptions select what to restore.
	RestoreOptions = contract.RestoreOptions
)

// The consistency modes.
const (
	// Default reads are served by the leader under its lease.
	Default = contract.Default
	// Consistent reads are served by the leader after a majority has confirmed it.
	Consistent = contract.Consistent
	// Stale reads are served from the local state of any server.
	Stale = contract.Stale
)

// A Route is a path of the HTTP API, with its methods.
type Route = routes.Route

// Routes returns every route of the HTTP API except the console.
func Routes() []Route { return routes.All() }

// Client is a client node: it holds no data, and relays requests to the servers.
type Client = clientnode.Client

// SavedServers reads the bootstrap.ServersFile of a store. It returns no servers if the file does not exist.
func SavedServers(store string) (k bootstrap.KnownServers, err error) {
	return bootstrap.SavedServers(store)
}

// DNSOptions are Consul's dns_config, recursors and alt_domain. The zero value has Consul's defaults.
type DNSOptions = dnsserver.Options

var (
	// ErrNoLeader means that no leader was found within the retry window.
	ErrNoLeader = contract.ErrNoLeader
	// ErrOutcomeUnknown means that a leader received a write and did not respond in time. The write may have been applied.
	ErrOutcomeUnknown = contract.ErrOutcomeUnknown
	// ErrNotReady means that the node is starting, catching up or out of service. The request had no effect.
	ErrNotReady = contract.ErrNotReady
	// ErrRefused means that the cluster's current state does not allow a request.
	ErrRefused = contract.ErrRefused
	// ErrBadArchive is returned by Restore for a snapshot that is corrupt or has an unsupported version.
	ErrBadArchive = contract.ErrBadArchive
	// ErrCutOff is returned by List if the rest of a list is unavailable.
	ErrCutOff = contract.ErrCutOff
	// ErrNoSession is returned by RenewSession if the session does not exist or has been invalidated.
	ErrNoSession = contract.ErrNoSession
	// ErrQuota is returned by Apply for a command that would add data beyond Limits.DataQuota. It had no effect.
	ErrQuota = admission.ErrQuota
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
