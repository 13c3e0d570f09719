// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package undo makes mistakes in a cluster with default-deny ACLs, and then runs the commands that Holdfast prints for them:
// at random, and under Patroni, Vault and Terraform. make test-long SUITE=undo runs all of it.
package undo
