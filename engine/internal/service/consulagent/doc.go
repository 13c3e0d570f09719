// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package consulagent moves the services, checks, maintenance and tokens of a machine between its Consul agent and its node.
//
// The agent's API lists the entries and their statuses, but not the definitions of checks, nor any token. Those come from the
// agent's data directory (datadir.go) or, for entries without a file, from the node's configuration. translate.go combines the
// three into the entries that the node should have. Adopt and Import apply them to the node. Return compares them with the
// node's, and sends the difference to the agent (plan.go).
//
// # Guarantees
//
// The package never writes to the agent's data directory, and has no files of its own. Its errors and logs contain no secret.
//
// An entry that the node cannot take does not delay the others. A check that the node cannot run is mirrored as a static check,
// so that its service is never healthier in the catalog than it is in Consul.
//
// # Limits
//
// Tokens that were set through the agent's API are visible only with acl.enable_token_persistence.
//
// The entries that the agent has refused to take back (backlog.go) are kept only until the node restarts.
package consulagent
