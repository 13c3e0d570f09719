// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"errors"
	"fmt"
	"os/user"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
)

// place returns the location of the engine's files. An engine that is a child process uses the node directory. In
// systemd mode the engine has its own user, which the convergence creates before it is needed.
func (a *Agent) place() (nodedir.EngineFiles, error) {
	at := nodedir.EngineFiles{Dir: a.engineDir(), UID: -1, GID: -1}
	if !a.opts.Systemd {
		return at, nil
	}
	u, err := user.Lookup(units.DefaultUser)
	if _, unknown := errors.AsType[user.UnknownUserError](err); unknown {
		return at, nil
	}
	if err != nil {
		return at, fmt.Errorf("look up the engine's user: %w", err)
	}
	uid, err := strconv.Atoi(u.Uid)
	if err != nil {
		return at, fmt.Errorf("look up the engine's user: %w", err)
	}
	// The unit names the group explicitly, and it may not be the primary group of a pre-existing user.
	g, err := user.LookupGroup(units.DefaultUser)
	if _, unknown := errors.AsType[user.UnknownGroupError](err); unknown {
		return at, nil
	}
	if err != nil {
		return at, fmt.Errorf("look up the engine's group: %w", err)
	}
	gid, err := strconv.Atoi(g.Gid)
	if err != nil {
		return at, fmt.Errorf("look up the engine's group: %w", err)
	}
	at.UID, at.GID = uid, gid
	return at, nil
}
