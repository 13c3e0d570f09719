// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !linux

package local

import (
	"errors"
	"runtime"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// New returns an error, because loop devices, pidfds and loopback addresses other than 127.0.0.1 require Linux.
func New(Config) (platform.Platform, error) {
	return nil, &problem.Cause{
		What: "the local platform is not available here",
		Err:  errors.New("it requires Linux, and this is " + runtime.GOOS),
		Next: "Apply on a Linux machine, or in a Linux virtual machine.",
	}
}
