// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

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
