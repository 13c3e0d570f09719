// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package child

import "syscall"

// terminateWithParent does nothing, because macOS cannot signal a process when its parent dies.
func terminateWithParent(*syscall.SysProcAttr) {}
