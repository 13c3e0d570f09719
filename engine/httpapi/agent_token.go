// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"fmt"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
)

// agentToken is PUT /v1/agent/token/KIND.
func (h *handler) agentToken(w http.ResponseWriter, r *http.Request, p *params) error {
	id, err := h.identity(r.Context())
	switch {
	case err != nil:
		return err
	case id == nil:
		return errACLsOff
	}
	kind, ok := acl.ParseTokenKind(p.rest)
	if !ok {
		return &statusError{http.StatusNotFound, fmt.Sprintf(
			"Token %q is unknown: use default, dns, agent, agent_recovery, config_file_service_registration or replication", p.rest)}
	}
	var req struct{ Token string }
	if err := readJSON(w, r, &req); err != nil {
		return err
	}
	if !acl.WellFormed(req.Token) {
		return badRequest("Invalid Token: %v", acl.ErrMalformed)
	}
	if err := h.restrictions.ACL.SetToken(kind, req.Token); err != nil {
		return err
	}
	w.WriteHeader(http.StatusOK)
	return nil
}
