// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package frontend is the part of a node that faces the network, for servers and client nodes alike: the server port,
// the listeners of the HTTP API with their connection limit and draining, DNS, gossip, and the relays to other
// datacenters. It also holds the node's first failure, because that closes its sockets.
//
// It contains no routes (package httpapi) and does not know whether requests are served locally or relayed.
package frontend
