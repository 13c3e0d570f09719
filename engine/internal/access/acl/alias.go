// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

// Aliases keep the names of policies, the names of roles and the hashes of secrets apart.

// PolicyAlias returns the kv.Object.Alias of a policy.
func PolicyAlias(name string) string { return "policy " + name }

// RoleAlias returns the kv.Object.Alias of a role.
func RoleAlias(name string) string { return "role " + name }
