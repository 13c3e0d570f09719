// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !linux

package cpugate

// yieldThread has an effect on Linux only.
func yieldThread() {}
