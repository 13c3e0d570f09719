// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build long

package tier

func init() { set[Long] = true }
