// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// agentService is a service in the responses of /v1/agent.
type agentService struct {
	api.NodeService
	Datacenter  string
	ContentHash string `json:",omitempty"`
}

// localError converts an error of the node's agent to a response.
func localError(err error) error {
	refusal, refused := errors.AsType[*localstate.Refusal](err)
	_, rejected := errors.AsType[*localstate.Rejection](err)
	switch {
	case refused && refusal.Unknown:
		return &statusError{http.StatusNotFound, refusal.Text}
	case refused:
		return &statusError{http.StatusBadRequest, refusal.Text}
	case errors.Is(err, localstate.ErrBacklog):
		return &statusError{http.StatusTooManyRequests, err.Error()}
	case rejected && !errors.Is(err, admission.ErrQuota) && !acl.Refused(err):
		return &statusError{http.StatusConflict, err.Error()}
	}
	return err
}

func (h *handler) agentServices(w http.ResponseWriter, r *http.Request, p *params) error {
	a, err := h.local(r.Context())
	if err != nil {
		return err
	}
	services, _ := a.Services()
	if services, err = filteredMap(p, services); err != nil { // filter before wrapping, because filters do not see embedded fields
		return err
	}
	all := make(map[string]agentService, len(services))
	for id, s := range services {
		all[id] = agentService{NodeService: s, Datacenter: h.datacenter}
	}
	return writeJSON(w, all, p.pretty)
}

// agentService responds with one service and its content hash. With ?hash, it blocks until the hash differs.
func (h *handler) agentService(w http.ResponseWriter, r *http.Request, p *params) error {
	a, err := h.local(r.Context())
	if err != nil {
		return err
	}
	wait := h.times.Wait
	if p.wait != "" {
		if wait, err = time.ParseDuration(p.wait); err != nil {
			return badRequest("Invalid wait time")
		}
	}
	wait = min(wait, h.times.MaxWait)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(wait + writeTimeout)) // fails only for a test's ResponseWriter
	over := time.NewTimer(wait)
	defer over.Stop()
	ctx, revoke := context.WithCancelCause(r.Context())
	defer revoke(nil)
	defer h.afterRevocation(ctx, revoke)()
	for last := false; ; {
		services, changed := a.Services()
		s, ok := services[p.rest]
		if !ok {
			return &statusError{http.StatusNotFound, "unknown service ID: " + p.rest}
		}
		out := agentService{NodeService: s, Datacenter: h.datacenter}
		b, err := json.Marshal(out)
		if err != nil {
			return err
		}
		sum := sha256.Sum256(b)
		if out.ContentHash = hex.EncodeToString(sum[:8]); last || p.hash == "" || p.hash != out.ContentHash {
			w.Header()["X-Consul-Contenthash"] = []string{out.ContentHash}
			return writeJSON(w, out, p.pretty)
		}
		select {
		case <-changed:
		case <-over.C:
			last = true
		case <-h.stopping:
			last = true
		case <-ctx.Done():
			if last = errors.Is(context.Cause(ctx), errModeChanged); !last {
				return context.Cause(ctx)
			}
		}
		h.expireToken(r)
		if a, err = h.local(r.Context()); err != nil {
			return err
		}
	}
}

func (h *handler) agentRegisterService(w http.ResponseWriter, r *http.Request, p *params) error {
	a, err := h.local(r.Context())
	if err != nil {
		return err
	}
	s, err := readDefinition(w, r, servicedef.ParseService)
	if err != nil {
		return err
	}
	return localError(a.AddService(r.Context(), s, p.replaceChecks))
}

// readDefinition parses the body of a registration with this node.
func readDefinition[T any](w http.ResponseWriter, r *http.Request, parse func([]byte) (T, error)) (def T, err error) {
	body, err := readBody(w, r, maxRegistration)
	if err != nil {
		return def, err
	}
	switch def, err = parse(body); {
	case errors.Is(err, servicedef.ErrMesh):
		return def, unsupported("service mesh fields (Kind, Connect, Proxy)", "register the service without them")
	case err != nil:
		return def, badRequest("%v", err)
	}
	return def, nil
}

func (h *handler) agentDeregisterService(_ http.ResponseWriter, r *http.Request, p *params) error {
	a, err := h.local(r.Context())
	if err != nil {
		return err
	}
	return localError(a.RemoveService(r.Context(), p.rest))
}

// agentServiceMaintenance enables or disables maintenance mode for a service. agentMaintenance does the same for the
// node.
func (h *handler) agentServiceMaintenance(w http.ResponseWriter, r *http.Request, p *params) error {
	if p.rest == "" {
		return badRequest("Missing service ID")
	}
	return h.maintain(w, r, p)
}

func (h *handler) agentMaintenance(w http.ResponseWriter, r *http.Request, p *params) error {
	return h.maintain(w, r, p)
}

func (h *handler) maintain(_ http.ResponseWriter, r *http.Request, p *params) error {
	a, err := h.local(r.Context())
	if err != nil {
		return err
	}
	if p.enable == "" {
		return badRequest("Missing value for enable")
	}
	on, err := strconv.ParseBool(p.enable)
	if err != nil {
		return badRequest("Invalid value for enable: %q", p.enable)
	}
	return localError(a.Maintain(r.Context(), p.rest, on, p.reason))
}

// serviceHealth is the health of a local service.
type serviceHealth struct {
	AggregatedStatus string
	Service          agentService
	Checks           []api.HealthCheck
}

// statusCodes maps health states to HTTP status codes, for load balancers that do not parse JSON.
var statusCodes = map[string]int{api.HealthPassing: http.StatusOK, api.HealthWarning: http.StatusTooManyRequests}

func codeOf(status string) int {
	if c := statusCodes[status]; c != 0 {
		return c
	}
	return http.StatusServiceUnavailable
}

// healthOf returns the local services that choose selects, sorted by ID, and their worst status.
func (h *handler) healthOf(ctx context.Context, choose func(*api.NodeService) bool) (all []serviceHealth, worst string, err error) {
	a, err := h.local(ctx)
	if err != nil {
		return nil, "", err
	}
	services, _ := a.Services()
	known := a.Checks()
	worst = api.HealthPassing
	for _, id := range slices.Sorted(maps.Keys(services)) {
		s := services[id]
		if !choose(&s) {
			continue
		}
		one := serviceHealth{Service: agentService{NodeService: s, Datacenter: h.datacenter}, Checks: []api.HealthCheck{}}
		for _, check := range slices.Sorted(maps.Keys(known)) {
			if of := known[check].ServiceID; of == "" || of == id {
				one.Checks = append(one.Checks, known[check])
			}
		}
		one.AggregatedStatus = localstate.Worst(one.Checks)
		if all = append(all, one); localstate.Worse(one.AggregatedStatus, worst) {
			worst = one.AggregatedStatus
		}
	}
	return all, worst, nil
}

func (h *handler) agentServiceHealth(w http.ResponseWriter, r *http.Request, p *params) error {
	all, worst, err := h.healthOf(r.Context(), func(s *api.NodeService) bool { return s.ID == p.rest })
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return writeNoHealth(w, p, fmt.Sprintf("ServiceId %s not found", p.rest), map[string]any{"AggregatedStatus": api.HealthCritical, "Service": nil, "Checks": nil})
	}
	return writeHealth(w, p, worst, all[0])
}

func (h *handler) agentServicesHealth(w http.ResponseWriter, r *http.Request, p *params) error {
	all, worst, err := h.healthOf(r.Context(), func(s *api.NodeService) bool { return s.Service == p.rest })
	if err != nil {
		return err
	}
	if len(all) > 0 {
		return writeHealth(w, p, worst, all)
	}
	return writeNoHealth(w, p, fmt.Sprintf("ServiceName %s Not Found", p.rest), []serviceHealth{})
}

// writeNoHealth responds for a service that does not exist.
func writeNoHealth(w http.ResponseWriter, p *params, reason string, empty any) error {
	if p.form == "text" {
		return &statusError{http.StatusNotFound, reason}
	}
	w.Header()["Content-Type"], w.Header()["X-Consul-Reason"] = jsonType, []string{reason}
	w.WriteHeader(http.StatusNotFound)
	return writeJSON(w, empty, p.pretty)
}

func writeHealth(w http.ResponseWriter, p *params, worst string, v any) error {
	w.Header()["X-Consul-Reason"] = []string{worst}
	if p.form == "text" {
		w.Header()["Content-Type"] = textType
		w.WriteHeader(codeOf(worst))
		_, _ = w.Write([]byte(worst)) // fails only if the client disconnected
		return nil
	}
	w.Header()["Content-Type"] = jsonType
	w.WriteHeader(codeOf(worst))
	return writeJSON(w, v, p.pretty)
}
