// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !linux

package reclaim

import "os"

func hold(string) *os.File { return nil }

func orphanSize(*os.File) int64 { return 0 }
