// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package hostfile parses known_hosts files as OpenSSH's client does (sshd(8), "SSH_KNOWN_HOSTS FILE FORMAT"), and
// verifies host keys against them. It neither writes files nor opens connections.
//
// golang.org/x/crypto/ssh/knownhosts is not used because it differs from OpenSSH: one unparsable line invalidates the
// whole file, a pattern without a port matches only port 22, an authority's line counts as a key of the host, and
// revoking a key for one host revokes it for all.
package hostfile
