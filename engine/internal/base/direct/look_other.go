// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !unix

package direct

// looks tells whether this system can say of an idle connection that it still
// stands. Where it cannot, all requests are net/http's.
const looks = false

func (c *conn) stands() bool { return false }
