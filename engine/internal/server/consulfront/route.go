// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// A kind is a class of requests that always go the same way.
type kind int

const (
	read kind = iota
	write
	renewal    // of a session
	agentRead  // below agentPath, which has the machine's services and checks
	agentWrite // likewise
	heartbeat  // an agentWrite that sets the status of a TTL check, and may be repeated
	kinds      // the number of kinds
)

func (k kind) isRead() bool { return k == read || k == agentRead }

func (k kind) changesData() bool { return k == write || k == renewal }

func (k kind) changesServices() bool { return k == agentWrite || k == heartbeat }

// A destination is where a request goes.
type destination int

const (
	toAgent destination = iota
	toNode              // its own handlers
	held                // until it has another destination
	refused
)

// A situation is everything that a destination depends on.
type situation struct {
	phase migrateproto.Phase
	// owner has the machine's services and checks. It follows the phase after a handover.
	owner migrateproto.Cluster
	// pausing means that Move.Hold has not passed yet.
	pausing bool
	// returnFailed means that the agent has not accepted the services. Only their writes continue to wait for that.
	returnFailed bool
	// missed means that Consul is fenced, and that no server can report whether Holdfast serves by now.
	missed bool
}

// serving returns the cluster that serves reads.
func (s situation) serving() migrateproto.Cluster {
	if s.phase.ServedByConsul() {
		return migrateproto.Consul
	}
	return migrateproto.Holdfast
}

// route decides where a request goes.
func (s situation) route(k kind) destination {
	serving := s.serving()
	switch {
	case k.isRead() && serving == migrateproto.Consul && s.missed:
		return refused
	case k == read:
		return destinationOf(serving)
	case k == agentRead && serving == migrateproto.Consul:
		return destinationOf(s.owner)
	case k == agentRead:
		return toNode
	case k == heartbeat && (s.owner == serving || s.returnFailed): // the owner's TTL is running
		return destinationOf(s.owner)
	case s.owner != serving && k.changesServices():
		return held
	case s.owner != serving && serving == migrateproto.Consul && !s.returnFailed:
		return held
	case s.phase == migrateproto.Switching && s.pausing:
		return held
	case s.phase == migrateproto.Returning && k != renewal:
		return held
	}
	return destinationOf(serving)
}

// over reports whether the node is an ordinary client node from now on.
func (s situation) over() bool {
	return s.phase == migrateproto.Finalized && s.owner == migrateproto.Holdfast
}

func destinationOf(c migrateproto.Cluster) destination {
	if c == migrateproto.Consul {
		return toAgent
	}
	return toNode
}

const (
	agentPath = "/v1/agent/"
	renewPath = "/v1/session/renew/"
	txnPath   = "/v1/txn"
	keysPath  = "/v1/kv/"
)

// ownPaths are the prefixes of Holdfast's own status and administration, which Consul lacks.
var ownPaths = []string{
	"/_status/", "/v1/agent/diagnostics", "/v1/agent/drain", "/v1/agent/findings", "/v1/agent/usage", "/v1/operator/diagnostics/", api.TimelinePath, migrateproto.Path,
}

// isOwn reports whether the node serves a path in every phase.
func isOwn(path string) bool { return hasPrefix(path, ownPaths) }

var heartbeatPaths = []string{"/v1/agent/check/pass/", "/v1/agent/check/warn/", "/v1/agent/check/fail/", "/v1/agent/check/update/"}

func hasPrefix(path string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(path, prefix) })
}

// isSafe reports whether a request cannot have an effect, whatever its body.
func isSafe(method string) bool {
	return method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions
}

// classify returns the kind of a request.
func classify(method, path string, body []byte) kind {
	ofAgent := strings.HasPrefix(path, agentPath)
	switch {
	case isSafe(method) && ofAgent:
		return agentRead
	case isSafe(method), path == txnPath && onlyReads(body):
		return read
	case hasPrefix(path, heartbeatPaths):
		return heartbeat
	case ofAgent:
		return agentWrite
	case strings.HasPrefix(path, renewPath):
		return renewal
	}
	return write
}

// overlap reports whether the writes to two paths may change the same key. A deletion may be recursive.
func overlap(a, b string) bool {
	changesKeys := func(path string) bool { return path == txnPath || strings.HasPrefix(path, keysPath) }
	return changesKeys(a) && changesKeys(b) && (a == txnPath || b == txnPath || strings.HasPrefix(a, b) || strings.HasPrefix(b, a))
}

var readVerbs = []string{"get", "get-or-empty", "get-tree", "check-index", "check-session", "check-not-exists"}

// onlyReads reports whether a transaction is valid JSON and has only verbs that are known to read.
func onlyReads(txn []byte) bool {
	var operations []map[string]*struct{ Verb string }
	if json.Unmarshal(txn, &operations) != nil {
		return false
	}
	for _, operation := range operations {
		for _, part := range operation {
			if part != nil && !slices.Contains(readVerbs, part.Verb) {
				return false
			}
		}
	}
	return true
}
