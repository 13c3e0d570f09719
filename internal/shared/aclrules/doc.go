// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package aclrules reads the rules of an ACL policy, which are Consul's. The engine asks them who may do what; the provider reads them while it
// plans, so that a mistake is told before anything is changed.
package aclrules
