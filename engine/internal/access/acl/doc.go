// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package acl decides who may do what, by Consul's rules.
//
// A token is found by its secret, of which the cluster keeps the SHA-256 alone. It has policies, by itself and by its roles; Parse reads
// their rules, Merge makes one Set of them, and an Identity is asked: May it write this key? An Authority remembers the answers as long as
// no object changes. Where a request is asked for its token, and what each route needs, is the business of engine/httpapi.
package acl
