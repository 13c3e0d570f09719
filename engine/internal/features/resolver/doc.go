// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package resolver resolves ACL tokens on a server, and deletes expired ones. Package acl evaluates the rules.
//
// It fails closed: until a restarted server has caught up, ACLs count as enabled if its cache, its log or the leader
// suggests so, and it resolves no token from a state that may be outdated.
package resolver
