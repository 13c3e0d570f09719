// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !linux

package memlock

import "errors"

func lockProgram() Result { return Result{Err: errors.ErrUnsupported} }
