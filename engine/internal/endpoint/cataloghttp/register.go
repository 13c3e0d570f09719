// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"cmp"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// registration is the body of /v1/catalog/register. Besides the entries, it has the fields that clients copy from responses.
type registration struct {
	api.CatalogRegistration
	request.Scope
	Service *struct {
		api.NodeService
		request.Scope
		Datacenter, ContentHash string
	}
	Check  *registeredCheck
	Checks []registeredCheck

	request.IgnoredTokens
	CreateIndex, ModifyIndex uint64
	Meta                     map[string]string // the name of NodeMeta in a node

	warnings servicedef.Warnings // set by entries
}

type registeredCheck struct {
	api.HealthCheck
	request.Scope
}

// entries returns the registration to store, and the partitions that its node, service and checks specify.
func (reg *registration) entries() (out api.CatalogRegistration, partitions []string, err error) {
	out, scopes := reg.CatalogRegistration, []request.Scope{reg.Scope}
	if out.NodeMeta == nil {
		out.NodeMeta = reg.Meta
	}
	if reg.Service != nil {
		out.Service, scopes = &reg.Service.NodeService, append(scopes, reg.Service.Scope)
		if reg.warnings, err = request.CompleteService(out.Service); err != nil {
			return out, nil, request.BadRequest("%v", err)
		}
	}
	if reg.Check != nil {
		reg.Checks = append(reg.Checks, *reg.Check)
	}
	for _, c := range reg.Checks {
		c.Type = cmp.Or(c.Type, string(servicedef.KindOf(c.Definition)))
		out.Checks, scopes = append(out.Checks, c.HealthCheck), append(scopes, c.Scope)
	}
	for _, s := range scopes {
		if err := s.CheckRequest(); err != nil {
			return out, nil, err
		}
		if s.Partition != "" {
			partitions = append(partitions, s.Partition)
		}
	}
	return out, partitions, nil
}

func (e *Endpoints) Register(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	var body registration
	if err := request.ReadJSON(w, r, &body); err != nil {
		return err
	}
	reg, partitions, err := body.entries()
	if err != nil {
		return err
	}
	if err := p.SelectPartition(partitions...); err != nil {
		return err
	}
	switch {
	case !e.node.IsHere(reg.Datacenter):
		return request.ErrNoDatacenter
	case reg.Node == "":
		return request.Failed("Must provide node")
	case reg.Address == "" && !reg.SkipNodeUpdate:
		return request.Failed("Must provide address if SkipNodeUpdate is not set")
	case reg.Service != nil && reg.Service.Service == "":
		return request.Failed("Must provide service name (Service.Service) when service ID is provided")
	}
	reg.Datacenter = e.node.Datacenter
	cmd, err := kv.Register(&reg)
	timer := telemetry.Process().ConsulTimer("catalog.register")
	if err := e.changeCatalog(w, r, p, cmd, err); err != nil {
		return err
	}
	timer.Stop()
	e.node.Warn(body.warnings)
	return nil
}

func (e *Endpoints) Deregister(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	var d struct {
		api.CatalogDeregistration
		request.Scope
		request.IgnoredTokens
		Address string // obsolete
	}
	if err := request.ReadJSON(w, r, &d); err != nil {
		return err
	}
	if err := p.SelectPartition(d.Partition); err != nil {
		return err
	}
	switch {
	case !e.node.IsHere(d.Datacenter):
		return request.ErrNoDatacenter
	case d.Node == "":
		return request.Failed("Must provide node")
	}
	cmd, err := kv.Deregister(&d.CatalogDeregistration)
	if err == nil {
		err = e.guard.MayRequestDeregistration(r.Context(), p.Partition, &d.CatalogDeregistration)
	}
	timer := telemetry.Process().ConsulTimer("catalog.deregister")
	if err := e.changeCatalog(w, r, p, cmd, err); err != nil {
		return err
	}
	timer.Stop()
	return nil
}

func (e *Endpoints) changeCatalog(w http.ResponseWriter, r *http.Request, p *request.Params, cmd kv.Command, err error) error {
	if err != nil {
		return err
	}
	res, err := e.guard.Apply(r.Context(), p.Partition, cmd)
	if err != nil {
		return err
	}
	if err := res.Refused(); err != nil {
		return request.Failed(err.Error())
	}
	return request.WriteJSON(w, true, p.Pretty)
}
