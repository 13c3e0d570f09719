// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !linux

package hostinfo

import (
	"runtime"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/agenthttp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/capacity"
)

// describeSystem fills in the size of the memory and the architecture. The other fields come from Linux's /proc.
func describeSystem(out *agenthttp.Host, _ time.Time, record func(error)) {
	total, err := capacity.Memory()
	record(err)
	out.Memory.Total = total
	out.Host.KernelArch = runtime.GOARCH
}
