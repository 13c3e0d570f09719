// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package config reads the engine's configuration: HCL or JSON files with Consul's keys, CockroachDB's store and
// failover flags, and the engine.json that the host agent generates from a node spec.
//
// Every source results in a Config, which contains a node spec. Defaults and validation are therefore defined once, in
// package agentapi. Errors name the key as the user wrote it.
//
// The package never writes files.
package config
