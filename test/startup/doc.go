// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package startup tests how real processes start: in every order, before they have a cluster, and with other addresses and
// host names than they had. It has only tests.
//
// The test binary acts as holdfast. Each cluster has its own loopback addresses, and each process with a host name its own
// UTS namespace, so the tests need no root where user namespaces are allowed.
//
// # The sweep
//
// startup.TestSweep forms a cluster of three servers and a client node, stops or kills all four, and starts them again. Each
// node starts once the previous one responds. Every node must then serve the data and know the others' addresses, and no name
// or ID may have changed.
//
// The release tier runs the 72 combinations of kept, new and swapped addresses, the same for host names, TLS, default deny,
// and retry_join or join. Each of the 24 orders occurs three times in the first start, and three times in the second. The
// full tier runs two cases, and the suite startup draws one at night. It needs root or user namespaces, to set host names.
//
// The release tier also tries every command of an operator after a server has moved or was replaced. A new command needs a
// row in TestCommandsAfterAChange.
package startup
