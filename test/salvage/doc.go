// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package salvage tests offline.Salvage on the files of real engines, with every fault and kind of file that package baddisk lists.
// The keys in each archive must equal those that the engine had at the reported index.
package salvage
