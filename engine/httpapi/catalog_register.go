// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/catalog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// registration is the body of /v1/catalog/register. Besides the entries, it has the fields that clients copy from responses.
type registration struct {
	api.CatalogRegistration
	inScope
	Service *struct {
		api.NodeService
		inScope
		Datacenter, ContentHash string
	}
	Check  *registeredCheck
	Checks []registeredCheck

	writeRequest
	CreateIndex, ModifyIndex uint64
}

type registeredCheck struct {
	api.HealthCheck
	inScope
}

// entries returns the registration to store, and the partitions that its node, service and checks specify.
func (reg *registration) entries() (out api.CatalogRegistration, partitions []string, err error) {
	out, scopes := reg.CatalogRegistration, []inScope{reg.inScope}
	if reg.Service != nil {
		out.Service, scopes = &reg.Service.NodeService, append(scopes, reg.Service.inScope)
		if err := completeService(out.Service); err != nil {
			return out, nil, badRequest("%v", err)
		}
	}
	if reg.Check != nil {
		reg.Checks = append(reg.Checks, *reg.Check)
	}
	for _, c := range reg.Checks {
		c.Type = cmp.Or(c.Type, string(servicedef.KindOf(c.Definition)))
		out.Checks, scopes = append(out.Checks, c.HealthCheck), append(scopes, c.inScope)
	}
	for _, s := range scopes {
		if err := s.validate(); err != nil {
			return out, nil, err
		}
		if s.Partition != "" {
			partitions = append(partitions, s.Partition)
		}
	}
	return out, partitions, nil
}

// completeService validates a service for the catalog, and drops the empty objects that clients send for unset fields.
func completeService(s *api.NodeService) error {
	for _, field := range []*json.RawMessage{&s.Proxy, &s.Connect} {
		if servicedef.EmptyJSON(*field) {
			*field = nil
		}
	}
	return servicedef.ValidateEntry(s)
}

// withMeshFields adds the objects that Consul returns for every service, and that its clients may not check for nil.
func withMeshFields(s *api.NodeService) {
	for _, field := range []*json.RawMessage{&s.Proxy, &s.Connect} {
		if len(*field) == 0 {
			*field = json.RawMessage("{}")
		}
	}
}

func (h *handler) catalogRegister(w http.ResponseWriter, r *http.Request, p *params) error {
	var request registration
	if err := readJSON(w, r, &request); err != nil {
		return err
	}
	reg, partitions, err := request.entries()
	if err != nil {
		return err
	}
	if err := p.selectPartition(partitions...); err != nil {
		return err
	}
	switch {
	case !h.isHere(reg.Datacenter):
		return errNoDatacenter
	case reg.Node == "":
		return failed("Must provide node")
	case reg.Address == "" && !reg.SkipNodeUpdate:
		return failed("Must provide address if SkipNodeUpdate is not set")
	case reg.Service != nil && reg.Service.Service == "":
		return failed("Must provide service name (Service.Service) when service ID is provided")
	case catalog.NeedsLevel7(reg.Locality, reg.Service):
		if err := h.requireLevel7(r.Context(), p); err != nil {
			return err
		}
	}
	reg.Datacenter = h.datacenter
	cmd, err := kv.Register(&reg)
	return h.changeCatalog(w, r, p, cmd, err)
}

func (h *handler) requireLevel7(ctx context.Context, p *params) error {
	state, err := h.data.newest(ctx, p.partition)
	if err != nil {
		return err
	}
	return contract.RequireLevel(state.Level(), kv.Level7)
}
