// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build unix

package probe

import (
	"os/exec"
	"syscall"
)

// killGroupOnCancel makes a timeout kill the command's children too.
func killGroupOnCancel(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
