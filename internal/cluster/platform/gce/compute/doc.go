// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package compute makes the calls to Google's APIs for package gce. Client.Observe reads a cluster's resources into the
// types of package model, and Client.Act executes one action of a plan.
//
// Calls are retried after temporary errors. A mutation keeps its request ID, so a lost response creates no duplicate, and
// returns when its operation has finished. A failure is an *Error with one of the classes of package model.
//
// The package does not decide what to change. It deletes an instance or a disk only with a model.Grant (deletion.go).
package compute
