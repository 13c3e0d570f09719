// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package child

import "syscall"

func terminateWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGTERM }
