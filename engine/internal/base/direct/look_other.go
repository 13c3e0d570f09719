// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !unix

package direct

// looks reports whether this system can check that an idle connection is still open. If it cannot, all requests go
// through net/http.
const looks = false

func (c *conn) stands() bool { return false }
