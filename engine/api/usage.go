// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"net/url"
	"strconv"
)

// The number of clients, and of prefixes, that a NodeUsage lists.
const (
	DefaultUsageTop = 10
	MaxUsageTop     = 100
)

// NodeUsage is the response of GET /v1/agent/usage: who uses the resources of one node. Requests and refusals are counted
// since the node began to track the client or the prefix, and all other figures are current.
type NodeUsage struct {
	Node string `json:"node"`
	// Error is why a server is missing from /v1/operator/usage/servers. Only Node is set with it.
	Error string `json:"error,omitempty"`
	// Memory, in bytes, and Descriptors are the budgets that all clients of the node share.
	Memory      BudgetUsage `json:"memory"`
	Descriptors BudgetUsage `json:"descriptors"`
	// Clients and Prefixes are sorted by weight, the heaviest first.
	Clients  []ClientUsage `json:"clients"`
	Prefixes []PrefixUsage `json:"prefixes"`
	// Hosts has up to three hosts for each token in Clients: those that hold the most, were refused the most, or sent the most
	// requests. They are sorted like Clients.
	Hosts []HostUsage `json:"hosts,omitempty"`
	// OtherPrefixes is the sum of the prefixes that are not listed, including those that the token may not read.
	OtherPrefixes *PrefixUsage `json:"other_prefixes,omitempty"`
}

// BudgetUsage is the state of one budget. Limit is 0 if there is no limit.
type BudgetUsage struct {
	Used  int64 `json:"used"`
	Limit int64 `json:"limit"`
}

// Activity counts what a client does, or what all clients do under a prefix.
type Activity struct {
	Requests uint64 `json:"requests"`
	// Watches is the number of blocking queries in progress.
	Watches int64 `json:"watches"`
	// Refusals counts what a limit or a quota rejected or evicted. It does not count ACL denials.
	Refusals uint64 `json:"refusals"`
}

// ClientKind is how a client is identified.
type ClientKind string

// The kinds of client.
const (
	ClientToken   ClientKind = "token"   // the name is the token's accessor ID
	ClientAddress ClientKind = "address" // the name is an IP address, or "local"
	ClientNode    ClientKind = "node"    // the name is that of a node
	ClientRelayed ClientKind = "relayed" // an application without a token, behind the named client node
)

// ClientUsage is one client's use of a node. For a token, it is the sum of all hosts that use it.
type ClientUsage struct {
	Kind        ClientKind `json:"kind"`
	Name        string     `json:"name"`
	MemoryBytes int64      `json:"memory_bytes"`
	Descriptors int64      `json:"descriptors"`
	Activity
}

// HostUsage is the part of a token's use of a node that one host causes.
type HostUsage struct {
	// Accessor is the token's accessor ID, which is its name in ClientUsage.
	Accessor string `json:"accessor"`
	// Address is the host's IP address. It is empty for a Unix socket, and for the services and checks that the token has registered.
	Address string `json:"address,omitempty"`
	// Via is the client node that relays the host's requests, and that has reported its address.
	Via         string `json:"via,omitempty"`
	MemoryBytes int64  `json:"memory_bytes"`
	Descriptors int64  `json:"descriptors"`
	Activity
}

// PrefixUsage is the use of the keys under one prefix, in all partitions. The data is the same on all servers, whereas
// the activity is that of one node.
type PrefixUsage struct {
	// Prefix is a prefix that has a quota, or the first segment of a key with its slash. It is empty for the keys that have
	// neither, whose data is not measured.
	Prefix    string `json:"prefix"`
	DataBytes int64  `json:"data_bytes"`
	// QuotaBytes is 0 if the prefix has no quota.
	QuotaBytes int64 `json:"quota_bytes,omitempty"`
	Activity
}

// Usage returns the heaviest clients and key prefixes of the responding node, at most top of each. It requires operator
// read permission, but no leader.
func (c *Client) Usage(ctx context.Context, top int) (NodeUsage, error) {
	var u NodeUsage
	err := c.getJSON(ctx, "/v1/agent/usage", url.Values{"top": {strconv.Itoa(top)}}, &u)
	return u, err
}
