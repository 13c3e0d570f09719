// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

// Views describes the copies of services, nodes and keys that client nodes hold, and that servers keep up to date.
type Views struct {
	// Held is the number of a client node's views, and Bytes their estimated memory.
	Held  int   `json:"held,omitempty"`
	Bytes int64 `json:"bytes,omitempty"`
	// Server is the address of the server that updates them. It is empty while none does.
	Server string `json:"server,omitempty"`
	// Connections is the number of client nodes whose views a server updates, and Subscriptions the number of those views.
	Connections   int `json:"connections,omitempty"`
	Subscriptions int `json:"subscriptions,omitempty"`
	// Keys is how many of Held or Subscriptions are views of a key or a prefix.
	Keys int `json:"keys,omitempty"`
}
