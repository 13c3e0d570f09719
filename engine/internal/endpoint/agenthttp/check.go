// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agenthttp

import (
	"encoding/json"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

func (e *Endpoints) Checks(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	a, err := e.guard.Local(r.Context())
	if err != nil {
		return err
	}
	all, err := request.FilteredMap(p, a.Checks())
	if err != nil {
		return err
	}
	return request.WriteJSON(w, all, p.Pretty)
}

func (e *Endpoints) RegisterCheck(w http.ResponseWriter, r *http.Request, _ *request.Params) error {
	a, err := e.guard.Local(r.Context())
	if err != nil {
		return err
	}
	d, err := readDefinition(w, r, servicedef.ParseCheck)
	if err != nil {
		return err
	}
	return localError(a.AddCheck(r.Context(), d))
}

func (e *Endpoints) DeregisterCheck(_ http.ResponseWriter, r *http.Request, p *request.Params) error {
	a, err := e.guard.Local(r.Context())
	if err != nil {
		return err
	}
	return localError(a.RemoveCheck(r.Context(), p.Rest))
}

func (e *Endpoints) CheckPass(_ http.ResponseWriter, r *http.Request, p *request.Params) error {
	return e.updateCheck(r, p, api.HealthPassing, p.Note)
}

func (e *Endpoints) CheckWarn(_ http.ResponseWriter, r *http.Request, p *request.Params) error {
	return e.updateCheck(r, p, api.HealthWarning, p.Note)
}

func (e *Endpoints) CheckFail(_ http.ResponseWriter, r *http.Request, p *request.Params) error {
	return e.updateCheck(r, p, api.HealthCritical, p.Note)
}

func (e *Endpoints) CheckUpdate(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	body, err := request.ReadBody(w, r, request.MaxRegistration)
	if err != nil {
		return err
	}
	// Unknown fields are ignored: Status is required, and refusing a heartbeat would take the service out of discovery.
	var said struct{ Status, Output string }
	if err := json.Unmarshal(body, &said); err != nil {
		return request.BadRequest("Request decode failed: %v", err)
	}
	return e.updateCheck(r, p, said.Status, said.Output)
}

func (e *Endpoints) updateCheck(r *http.Request, p *request.Params, status, output string) error {
	a, err := e.guard.Local(r.Context())
	if err != nil {
		return err
	}
	return localError(a.Update(r.Context(), p.Rest, status, output))
}
