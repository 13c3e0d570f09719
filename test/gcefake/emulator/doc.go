// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package emulator implements the subset of the Compute Engine REST API (v1) that the provider needs, for tests and for
// trying the provider without an account.
//
// A request passes through four stages, each of which may reject it:
//
//  1. Injected faults, which close the connection or return an error.
//  2. Validation of names, types, enums and parameters against Google's discovery document (package discovery). A
//     violation returns 400 and is recorded in the call log for tests to inspect.
//  3. Decoding into the messages of cloud.google.com/go/compute, which rejects unknown fields.
//  4. Handwritten rules for what the document does not specify. The README has the sources of undocumented rules.
//
// Responses are also validated against the document. An invalid response is a bug in this package and returns 500.
//
// A mutation returns an operation, which moves from PENDING to RUNNING to DONE. Each transition takes half of
// Config.Delay. The resource exists from the start, in the transitional status that Compute Engine uses (CREATING,
// PROVISIONING, STOPPING or DELETING). It rejects other operations in the meantime, and is removed if its creation
// fails.
//
// By default, instances are only records. Config.Machines can back them with real machines.
//
// The server emulates one project and keeps all state in memory. Close cancels the operations in progress.
package emulator
