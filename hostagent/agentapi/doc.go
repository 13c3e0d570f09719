// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package agentapi defines the host agent's API, which is JSON over HTTP on a Unix socket. It contains the wire types,
// the handler, and the client that the provider and the command line use.
//
//	GET  /v1/status          Status
//	PUT  /v1/spec            Spec → SpecResult (?dry_run=1: nothing is changed)
//	GET  /v1/devices         the devices of the node
//	POST /v1/engine/start    Status (also /stop, /restart and /convert)
//
// Every response with a status of 400 or above carries an Error. The package has no dependencies outside the standard
// library and this module.
package agentapi
