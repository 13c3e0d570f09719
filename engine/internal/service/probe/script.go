// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package probe

import (
	"context"
	"errors"
	"os/exec"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/resident"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/subprocess"
)

// pipeGrace is how long a process that outlives its script may keep the script's output open.
const pipeGrace = time.Second

// script runs a command without a shell. Exit code 0 is passing, 1 is a warning, and anything else is critical.
func script(ctx context.Context, args []string) (status, output string) {
	var out head
	cmd := exec.CommandContext(ctx, args[0], args[1:]...) // the operator has enabled script checks
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &out, pipeGrace
	resident.Prefetch(cmd)
	switch err := subprocess.Run(cmd); {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return api.HealthPassing, string(out)
	case ctx.Err() != nil:
		return api.HealthCritical, "Timed out running check\n\n" + string(out)
	case cmd.ProcessState == nil:
		return api.HealthCritical, err.Error()
	case cmd.ProcessState.ExitCode() == 1:
		return api.HealthWarning, string(out)
	}
	return api.HealthCritical, string(out)
}

// head keeps the first bytes that are written to it.
type head []byte

func (h *head) Write(b []byte) (int, error) {
	*h = append(*h, b[:min(len(b), servicedef.MaxOutput-len(*h))]...)
	return len(b), nil
}
