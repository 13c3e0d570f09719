// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"encoding/json"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

func (h *handler) agentChecks(w http.ResponseWriter, r *http.Request, p *params) error {
	a, err := h.local(r.Context())
	if err != nil {
		return err
	}
	all, err := filteredMap(p, a.Checks())
	if err != nil {
		return err
	}
	return writeJSON(w, all, p.pretty)
}

func (h *handler) agentRegisterCheck(w http.ResponseWriter, r *http.Request, _ *params) error {
	a, err := h.local(r.Context())
	if err != nil {
		return err
	}
	d, err := readDefinition(w, r, servicedef.ParseCheck)
	if err != nil {
		return err
	}
	return localError(a.AddCheck(r.Context(), d))
}

func (h *handler) agentDeregisterCheck(_ http.ResponseWriter, r *http.Request, p *params) error {
	a, err := h.local(r.Context())
	if err != nil {
		return err
	}
	return localError(a.RemoveCheck(r.Context(), p.rest))
}

func (h *handler) agentCheckPass(_ http.ResponseWriter, r *http.Request, p *params) error {
	return h.updateCheck(r, p, api.HealthPassing, p.note)
}

func (h *handler) agentCheckWarn(_ http.ResponseWriter, r *http.Request, p *params) error {
	return h.updateCheck(r, p, api.HealthWarning, p.note)
}

func (h *handler) agentCheckFail(_ http.ResponseWriter, r *http.Request, p *params) error {
	return h.updateCheck(r, p, api.HealthCritical, p.note)
}

func (h *handler) agentCheckUpdate(w http.ResponseWriter, r *http.Request, p *params) error {
	body, err := readBody(w, r, maxRegistration)
	if err != nil {
		return err
	}
	// Unknown fields are ignored: Status is required, and refusing a heartbeat would take the service out of discovery.
	var said struct{ Status, Output string }
	if err := json.Unmarshal(body, &said); err != nil {
		return badRequest("Request decode failed: %v", err)
	}
	return h.updateCheck(r, p, said.Status, said.Output)
}

func (h *handler) updateCheck(r *http.Request, p *params, status, output string) error {
	a, err := h.local(r.Context())
	if err != nil {
		return err
	}
	return localError(a.Update(r.Context(), p.rest, status, output))
}
