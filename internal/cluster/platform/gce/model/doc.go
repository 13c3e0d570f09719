// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package model holds a Compute Engine cluster's configuration, its observed and desired state, and the planner. It makes
// no API call and imports no package of Google's, so its decisions are tested with plain values.
//
// Config.Want derives the desired state. Observed.Identify decides which resources belong to the cluster. PlanFor and
// Removal compare the two, and return a Plan of actions that package compute executes. PermitMachine and PermitDisk
// decide whether the evidence justifies a deletion.
//
// Names that would be longer than 63 characters end in a hash (name.go). The first line of a description names the
// cluster that owns a resource (origin.go). Instances and disks also have labels (labels.go), which are restored if they
// are lost (identify.go).
//
// The limits of Google's machine and disk types are in package hardware.
package model
