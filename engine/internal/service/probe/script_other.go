// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !unix

package probe

import "os/exec"

// killGroupOnCancel keeps the default, which kills only the command: there are no process groups.
func killGroupOnCancel(*exec.Cmd) {}
