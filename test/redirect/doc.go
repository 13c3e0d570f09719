// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package redirect tests the redirect of a Consul agent's ports against the kernel. Each test runs in network namespaces of its own,
// and is skipped without root, nft and ip.
package redirect
