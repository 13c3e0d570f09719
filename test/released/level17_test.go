// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package released

// level17Requests are the routes and query options that 0.6.0 added.
var level17Requests = []request{
	{"GET", "/v1/kv-history/log-revert/?recurse&runs=1", ""},
	{"GET", "/v1/operator/migration/move", ""},
}

// level17Calls are command lines that 0.6.0 added.
var level17Calls = []string{"tls authority list", "acl policy restore {"}
