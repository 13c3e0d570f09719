// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !linux

package cpus

import "time"

func usedTime() time.Duration { return 0 }
