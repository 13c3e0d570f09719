// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package acl evaluates Consul's ACL rules.
//
// A token is looked up by the SHA-256 of its secret; the cluster does not store the secret. A token has policies,
// directly or through roles. Parse reads their rules, Merge combines them into a Set, and an Identity performs
// permission checks against it. An Authority caches identities until an ACL object changes. Package engine/httpapi
// extracts tokens from requests and defines the permissions that each route requires.
package acl
