// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package migrateproto is the protocol between holdfast migrate and a cluster: the routes below /v1/operator/migration, their
// bodies, and the digests by which both sides compare data.
package migrateproto

import (
	"crypto/sha256"
	"encoding/binary"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// The routes. All require acl:write.
const (
	Path         = "/v1/operator/migration" // GET State; PUT Begin, returns Pending
	KeysPath     = Path + "/keys"           // GET []Key
	TablesPath   = Path + "/tables"         // GET Tables
	ChecksumPath = Path + "/checksum"       // GET Checksum
	CheckPath    = Path + "/check"          // PUT []Object, returns for each why it cannot be stored, or ""
	ChangesPath  = Path + "/changes"        // PUT Changes
	CompletePath = Path + "/complete"       // PUT Complete
)

// Header marks the 503 response of a cluster that accepts no clients until a migration is complete.
const Header = "Holdfast-Migration-Pending"

// Record is the name of the row in the ACL table that exists while a migration is in progress.
const Record = "migration"

// MaxBody is the maximum size of a request body in bytes.
const MaxBody = 4 << 20

// ACLMode is how a cluster enforces ACLs.
type ACLMode string

// The modes. Allow and deny are the default policy.
const (
	ACLOff   ACLMode = "disabled"
	ACLAllow ACLMode = "allow"
	ACLDeny  ACLMode = "deny"
)

// WeakerThan reports whether m permits requests that other refuses.
func (m ACLMode) WeakerThan(other ACLMode) bool {
	return m == ACLOff && other != ACLOff || m == ACLAllow && other == ACLDeny
}

// State describes a cluster.
type State struct {
	ClusterID  string  `json:"cluster_id"`
	Datacenter string  `json:"datacenter"`
	Level      uint64  `json:"level"`
	ACL        ACLMode `json:"acl"`
	// Index is the highest index of any response. KeyIndex is that of the last change of a key.
	Index    uint64 `json:"index"`
	KeyIndex uint64 `json:"key_index"`
	// OtherPartitions are not part of a migration.
	OtherPartitions []string `json:"other_partitions,omitempty"`
	Pending         *Pending `json:"pending,omitempty"`
	// Data is the size of the data and its quota.
	Data api.DataUsage `json:"data,omitzero"`
	// PrefixQuotas are the quotas of key prefixes.
	PrefixQuotas []PrefixQuota `json:"prefix_quotas,omitempty"`
	// Enforces has the settings that restrict what a token may do.
	Enforces Enforcement `json:"enforces,omitzero"`
	// Secrets is the value of the setting acl.secret_storage. It is empty if the operator has not chosen one.
	Secrets string `json:"secrets,omitempty"`
	// Receipt describes the last migration into the cluster. It is nil if none was recorded.
	Receipt *Receipt `json:"receipt,omitempty"`
	Move    Move     `json:"move,omitzero"`
}

// PrefixQuota is the size of the keys under a prefix, and their quota.
type PrefixQuota struct {
	Prefix     string `json:"prefix"`
	Bytes      int64  `json:"bytes"`
	QuotaBytes int64  `json:"quota_bytes"`
}

// Enforcement lists the settings, other than the ACLMode, that restrict what a token may do.
type Enforcement struct {
	ExactRules    bool `json:"exact_rules"`
	AgentTokens   bool `json:"agent_tokens"`
	KeyListPolicy bool `json:"key_list_policy"`
}

// Pending is a migration in progress. The cluster accepts no clients.
type Pending struct {
	Source  string    `json:"source"`
	Started time.Time `json:"started"`
	// Run identifies the process that may write. Every Begin changes it, which fences the requests of earlier ones.
	Run uint64 `json:"run"`
	// Keys and objects with a higher index than these were written by the migration.
	KeyIndex    uint64 `json:"key_index"`
	ObjectIndex uint64 `json:"object_index"`
}

// Begin starts or resumes a migration.
type Begin struct {
	Source string `json:"source"`
	// Run is the current Pending.Run, or 0 for a new migration.
	Run uint64 `json:"run"`
}

// Changes are applied in the order of the fields, and not atomically.
type Changes struct {
	// Run is 0 if the cluster stays open to clients. The request may then change only objects, not keys.
	Run uint64 `json:"run"`
	// EndSessions removes all sessions, locks and lock delays, and keeps their keys.
	EndSessions   bool     `json:"end_sessions,omitempty"`
	DeleteKeys    [][]byte `json:"delete_keys,omitempty"`
	Keys          []Key    `json:"keys,omitempty"`
	DeleteObjects []Ref    `json:"delete_objects,omitempty"`
	Objects       []Object `json:"objects,omitempty"`
	// Withdrawals are added to those of the cluster.
	Withdrawals Withdrawals `json:"withdrawals,omitzero"`
	// Sessions are created with their IDs and locks. One whose check fails is treated as lost.
	Sessions []Session `json:"sessions,omitempty"`
}

// Complete opens the cluster to clients. All later indexes are above Index.
type Complete struct {
	Run   uint64 `json:"run"`
	Index uint64 `json:"index"`
	// Receipt replaces the receipt of the previous migration. It is nil for an abort.
	Receipt *Receipt `json:"receipt,omitempty"`
}

// Tables are everything but the keys.
type Tables struct {
	Objects  []Object      `json:"objects"`
	Sessions []api.Session `json:"sessions"`
	// Agents are the nodes that run an agent. They and their services are not among the objects.
	Agents []Agent `json:"agents"`
	// Delays are the lock delays. Consul does not report them.
	Delays []Delay `json:"delays,omitempty"`
	// Withdrawals are those of a Holdfast cluster.
	Withdrawals Withdrawals `json:"withdrawals,omitzero"`
}

// Withdrawals are what a cluster withholds besides its ACLs, which a copy of its data must withhold too.
type Withdrawals struct {
	Revocations []api.ACLRevocation `json:"revocations,omitempty"`
	// Settings are those that revoke certificates, or keep keys out of the history.
	Settings map[string]string `json:"settings,omitempty"`
}

// A Session is a session with the keys that it holds.
type Session struct {
	api.Session
	Locks [][]byte `json:"locks,omitempty"`
	// Lost means that the session ends at once, which starts the lock delay of its keys.
	Lost bool `json:"lost,omitempty"`
}

// A Delay keeps a key from being locked.
type Delay struct {
	Key []byte        `json:"key"`
	For time.Duration `json:"for"`
}

// Agent is a node that registers itself.
type Agent struct {
	Node     string   `json:"node"`
	ID       string   `json:"id"`
	Services []string `json:"services,omitempty"`

	Alive  bool `json:"alive,omitempty"`
	Server bool `json:"server,omitempty"`
	// Healthy reports for the ID of each of its service instances whether DNS returns it.
	Healthy map[string]bool `json:"healthy,omitempty"`
	// ServedBy, Release and Problem are the report of a client node in front of a Consul agent.
	ServedBy Cluster `json:"served_by,omitempty"`
	Release  string  `json:"release,omitempty"`
	Problem  string  `json:"problem,omitempty"`
}

// AgentOf describes a node from its entries in the catalog of either product.
func AgentOf(node *api.Node, services []api.NodeService, checks []api.HealthCheck) Agent {
	a := Agent{Node: node.Node, ID: node.ID, Healthy: map[string]bool{}, ServedBy: Cluster(node.Meta[MetaServedBy]), Problem: node.Meta[MetaProblem]}
	a.Release = node.Meta[MetaRelease]
	critical := map[string]bool{} // by service ID, which is empty for the node
	for i := range checks {
		check := &checks[i]
		if check.Status == api.HealthCritical {
			critical[check.ServiceID] = true
		} else if check.CheckID == serfHealth {
			a.Alive = true
		}
	}
	for i := range services {
		service := &services[i]
		a.Services = append(a.Services, service.Service)
		if service.ID == serversService {
			a.Server = true
			continue
		}
		a.Healthy[service.ID] = !critical[""] && !critical[service.ID]
	}
	return a
}

// The entries that a leader maintains in the catalog.
const (
	serfHealth     = "serfHealth"
	serversService = "consul"
)

// Key is a key with its value. The name need not be UTF-8.
type Key struct {
	Name        []byte `json:"name"`
	Value       []byte `json:"value,omitempty"`
	Flags       uint64 `json:"flags,omitempty"`
	Session     string `json:"session,omitempty"` // never written
	LockIndex   uint64 `json:"lock_index,omitempty"`
	CreateIndex uint64 `json:"create_index,omitempty"`
	// ModifyIndex is the key's index at its source. When the key is written, this is a lower bound for its new index.
	ModifyIndex uint64 `json:"modify_index,omitempty"`
	// Unsupported is why the key cannot be copied.
	Unsupported string `json:"-"`
}

// Digest identifies the content of a key or object.
type Digest [2]uint64

func digestOf(b []byte) Digest {
	sum := sha256.Sum256(b)
	return Digest{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}
}

// Digest covers name, flags and value.
func (k *Key) Digest() Digest {
	b := binary.AppendUvarint(binary.AppendUvarint(make([]byte, 0, 512), k.Flags), uint64(len(k.Name)))
	return digestOf(append(append(b, k.Name...), k.Value...))
}

// Checksum identifies a set of keys, in any order.
type Checksum struct {
	Keys int64  `json:"keys"`
	Sum  Digest `json:"sum"`
}

// Add adds one key.
func (c *Checksum) Add(d Digest) {
	c.Keys++
	c.Sum[0] += d[0]
	c.Sum[1] += d[1]
}
