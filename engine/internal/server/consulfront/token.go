// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
)

const tokenPath = "/v1/agent/token/"

// copyToken gives the node the token that a write has set in the agent, if any. The agent may keep it only in memory.
func (f *Front) copyToken(path string, body []byte) {
	name, setsToken := strings.CutPrefix(path, tokenPath)
	kind, known := acl.ParseTokenKind(name)
	if !setsToken || !known {
		return
	}
	var request struct{ Token string }
	err := json.NewDecoder(bytes.NewReader(body)).Decode(&request)
	if err != nil || !acl.WellFormed(request.Token) {
		err = acl.ErrMalformed // the decoder's error may quote the secret
	} else {
		err = f.cfg.SetToken(kind, request.Token)
	}
	if err != nil {
		f.log.Warn("this node cannot take a token that was set in the Consul agent", "kind", kind, "error", err)
	}
}
