// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package soak ages a cluster, and checks that its use of resources levels off. It has only tests, which `make soak` runs.
//
// Each of ten rounds takes whatever has a lifetime through the bound that limits it, under names that were never used before.
// activities_test.go lists those bounds. contributing/testing.md describes the verdict.
package soak
