// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package aclrules parses ACL policy rules in Consul's format. The engine uses the rules to authorize requests. The
// provider parses them while planning, so that a mistake is reported before anything changes.
package aclrules
