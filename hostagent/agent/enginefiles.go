// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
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

var _ agentapi.Owner = (*Agent)(nil)

// EngineToken implements agentapi.Owner. The engine reads the file when a request presents the token.
func (a *Agent) EngineToken(context.Context) (agentapi.EngineToken, error) {
	at, err := a.place()
	if err != nil {
		return agentapi.EngineToken{}, err
	}
	a.token.Lock()
	defer a.token.Unlock()
	path := filepath.Join(at.Dir, agentapi.EngineTokenFile)
	b, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return agentapi.EngineToken{}, fmt.Errorf("read the engine's token: %w", err)
	}
	secret := strings.TrimSpace(string(b))
	if secret == "" {
		secret = rand.Text()
		if err := at.Write(path, []byte(secret+"\n")); err != nil {
			return agentapi.EngineToken{}, fmt.Errorf("write the engine's token: %w", err)
		}
	}
	return agentapi.EngineToken{Token: secret}, nil
}
