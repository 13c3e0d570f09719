// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import "strings"

// maxHeaderSecret is far longer than any token, and fits into the headers of every connection between nodes.
const maxHeaderSecret = 32 << 10

// SecretForHeader returns the value of X-Consul-Token with which a node passes a secret on. A query or a body may contain a secret that
// a header would reject or trim. That is replaced by one that belongs to no token, so a server refuses it if and only if it has ACLs.
func SecretForHeader(secret string) string {
	isControl := func(r rune) bool { return r < ' ' || r == 0x7f }
	if len(secret) > maxHeaderSecret || strings.ContainsFunc(secret, isControl) || strings.Trim(secret, " ") != secret {
		return "malformed-" + HashSecret(secret)
	}
	return secret
}
