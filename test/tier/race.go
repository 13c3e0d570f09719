// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build race

package tier

func init() { set[Race] = true }
