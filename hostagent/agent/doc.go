// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package agent implements the host agent, which reconciles a node with its spec, keeps the node's engine running and
// reports the node's status.
//
// The node directory contains these files, each of which is replaced atomically:
//
//	agent.lock            locked while an agent runs; one agent per directory
//	agent-process.json    the agent's PID, start time and boot ID
//	spec.json             the current spec
//	stores.json           the ID of every store created so far, by path, and the
//	                      side directories that logs may be armed on
//	rates.json            measured performance of the data and side disks; see package diskspeed
//	provision/            the record of provisioning steps; see package provision
//	engine.json           the engine's configuration, generated from the spec
//	logs.yaml, logs/      with log.buffering: the logging configuration and log files
//	client/               on a client node: registered services and known nodes
//	pki/                  the keyring (see package pki): trusted CAs, the CA key
//	                      encrypted to host.key, and the node's certificate
//	certs/                with tls: the engine's copies of ca.crt, node.crt and
//	                      node.key from pki/
//	wanted.json, engine-process.json, engine.log   see package supervise
//	agent.sock            the default API socket
//
// In systemd mode (Options.Systemd), the agent manages a dedicated host and systemd runs the engine as a unit. The
// agent sets up the following in order, and stops at the first part that fails:
//
//  1. The engine's user.
//  2. The spec's disks, which are discovered, formatted if blank, and mounted by systemd units (package layout/disk).
//  3. Directories and store identities, owned by the engine's user.
//  4. The engine's configuration in /etc/holdfast.
//  5. The units and their supporting files (package units).
//
// This mode uses additional files:
//
//	configs.json          recent configurations by hash; an engine reports only
//	                      the hash of its configuration
//	engine-unit.json      the unit file content that the engine was started with
//	redirect.json         the Consul agent whose ports the engine's unit redirects
//	<mount>/holdfast-ca/  a copy of the CA on each data disk; see package certs
//	disk.lock             see package layout/disk
//	/etc/holdfast         engine.json and logs.yaml, owned by root and readable
//	                      by the engine's group
//
// Every operation that affects more than the node's own files can be previewed. GET /v1/pending lists what the next PUT
// of the same spec would do, and a dry run does the same for a different spec. A file system is grown only in response
// to a PUT.
//
// Remove undoes the agent's changes to the machine when the cluster is destroyed.
//
// An accepted spec is durable before the agent acts on it. Any failure is reported as a problem in the status and
// retried, except for a failed provisioning step (see provision.go). The engine does not start until all its
// directories are ready. A running engine is not disturbed: a configuration change waits for an explicit restart, and
// the status shows the difference until then.
//
// The agent issues the node's certificate for the hosts in its spec, using a CA that it has imported or created on
// request. It renews the certificate in the last third of its lifetime, and the engine reloads it without a restart.
// Package rotation orders these operations across a cluster.
//
// The engine keeps running when the agent exits or crashes.
package agent
