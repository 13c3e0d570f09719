// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package servicedef parses and validates definitions of services and checks, in the shapes of Consul's HTTP API and
// configuration files.
//
// Field names match in any case, with or without underscores. An unknown field is an error. The package does no I/O.
package servicedef
