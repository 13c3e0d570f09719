// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agenthttp

import (
	"cmp"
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
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// Service is a service in the responses of /v1/agent.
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
		return request.Error(http.StatusNotFound, refusal.Text)
	case refused:
		return request.Error(http.StatusBadRequest, refusal.Text)
	case errors.Is(err, localstate.ErrBacklog):
		return request.Error(http.StatusTooManyRequests, err.Error())
	case rejected && !errors.Is(err, admission.ErrQuota) && !acl.Refused(err):
		return request.Error(http.StatusConflict, err.Error())
	}
	return err
}

func (e *Endpoints) Services(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	a, err := e.guard.Local(r.Context())
	if err != nil {
		return err
	}
	return request.WriteValue(w, r, p, func(work *cpugate.Work) (any, error) {
		if err := work.Spend(a.Len() * entryEffort); err != nil {
			return nil, err
		}
		services, _ := a.Services()
		services, err := request.FilteredMap(work, p, services) // before wrapping, because filters do not see embedded fields
		all := make(map[string]agentService, len(services))
		for id, s := range services {
			all[id] = agentService{NodeService: s, Datacenter: e.node.Datacenter}
		}
		return all, err
	})
}

// entryEffort is the effort of copying and encoding a service, a check or a member, in the unit of cpugate.Work.Spend.
const entryEffort = 256

// Service responds with one service and its content hash. With ?hash, it blocks until the hash differs.
func (e *Endpoints) Service(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	a, err := e.guard.Local(r.Context())
	if err != nil {
		return err
	}
	wait := e.node.Times.Wait
	if p.Wait != "" {
		if wait, err = time.ParseDuration(p.Wait); err != nil {
			return request.BadRequest("Invalid wait time")
		}
	}
	wait = min(wait, e.node.Times.MaxWait)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(wait + request.WriteTimeout)) // fails only for a test's ResponseWriter
	over := time.NewTimer(wait)
	defer over.Stop()
	ctx, revoke := context.WithCancelCause(r.Context())
	defer revoke(nil)
	defer e.guard.AfterRevocation(ctx, revoke)()
	for last := false; ; {
		services, changed := a.Services()
		s, ok := services[p.Rest]
		if !ok {
			return request.Error(http.StatusNotFound, "unknown service ID: "+p.Rest)
		}
		out := agentService{NodeService: s, Datacenter: e.node.Datacenter}
		b, err := json.Marshal(out)
		if err != nil {
			return err
		}
		sum := sha256.Sum256(b)
		if out.ContentHash = hex.EncodeToString(sum[:8]); last || p.Hash == "" || p.Hash != out.ContentHash {
			w.Header()["X-Consul-Contenthash"] = []string{out.ContentHash}
			return request.WriteJSON(w, out, p.Pretty)
		}
		select {
		case <-changed:
		case <-over.C:
			last = true
		case <-e.node.Stopping:
			last = true
		case <-ctx.Done():
			if last = errors.Is(context.Cause(ctx), authz.ErrModeChanged); !last {
				return context.Cause(ctx)
			}
		}
		e.guard.ExpireToken(r)
		if a, err = e.guard.Local(r.Context()); err != nil {
			return err
		}
	}
}

func (e *Endpoints) RegisterService(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	a, err := e.guard.Local(r.Context())
	if err != nil {
		return err
	}
	s, err := readDefinition(w, r, servicedef.ParseService)
	if err != nil {
		return err
	}
	if err := a.AddService(r.Context(), s, p.ReplaceChecks); err != nil {
		return localError(err)
	}
	e.node.Warn(s.Warnings)
	return nil
}

// readDefinition parses the body of a registration with this node.
func readDefinition[T any](w http.ResponseWriter, r *http.Request, parse func([]byte) (T, error)) (def T, err error) {
	body, err := request.ReadBody(w, r, request.MaxRegistration)
	if err != nil {
		return def, err
	}
	err = cpugate.Decode(r.Context(), len(body), func() (err error) {
		def, err = parse(body)
		return err
	})
	switch {
	case errors.Is(err, servicedef.ErrMesh):
		return def, request.Unsupported("service mesh fields (Kind, Connect, Proxy)", "register the service without them")
	case err != nil:
		return def, request.BadRequest("%v", err)
	}
	return def, nil
}

func (e *Endpoints) DeregisterService(_ http.ResponseWriter, r *http.Request, p *request.Params) error {
	a, err := e.guard.Local(r.Context())
	if err != nil {
		return err
	}
	return localError(a.RemoveService(r.Context(), p.Rest))
}

// ServiceMaintenance enables or disables maintenance mode for a service.
func (e *Endpoints) ServiceMaintenance(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if p.Rest == "" {
		return request.BadRequest("Missing service ID")
	}
	return e.Maintenance(w, r, p)
}

// Maintenance enables or disables maintenance mode for the node, or for the service in the path.
func (e *Endpoints) Maintenance(_ http.ResponseWriter, r *http.Request, p *request.Params) error {
	a, err := e.guard.Local(r.Context())
	if err != nil {
		return err
	}
	if p.Enable == "" {
		return request.BadRequest("Missing value for enable")
	}
	on, err := strconv.ParseBool(p.Enable)
	if err != nil {
		return request.BadRequest("Invalid value for enable: %q", p.Enable)
	}
	return localError(a.Maintain(r.Context(), p.Rest, on, p.Reason))
}

// serviceHealth is the health of a local service.
type serviceHealth struct {
	AggregatedStatus string
	Service          agentService
	Checks           []api.HealthCheck
}

// statusCodes maps health states to HTTP status codes, for load balancers that do not parse JSON.
var statusCodes = map[string]int{api.HealthPassing: http.StatusOK, api.HealthWarning: http.StatusTooManyRequests}

func codeOf(status string) int { return cmp.Or(statusCodes[status], http.StatusServiceUnavailable) }

// healthOf returns the local services that choose selects, sorted by ID, and their worst status.
func (e *Endpoints) healthOf(ctx context.Context, choose func(*api.NodeService) bool) (all []serviceHealth, worst string, err error) {
	a, err := e.guard.Local(ctx)
	if err != nil {
		return nil, "", err
	}
	services, _ := a.Services()
	known := a.Checks()
	byService := map[string][]string{} // the IDs of the checks; the empty string stands for the node
	for id := range known {
		byService[known[id].ServiceID] = append(byService[known[id].ServiceID], id)
	}
	worst = api.HealthPassing
	for _, id := range slices.Sorted(maps.Keys(services)) {
		s := services[id]
		if !choose(&s) {
			continue
		}
		one := serviceHealth{Service: agentService{NodeService: s, Datacenter: e.node.Datacenter}, Checks: []api.HealthCheck{}}
		for _, check := range slices.Sorted(slices.Values(slices.Concat(byService[""], byService[id]))) {
			one.Checks = append(one.Checks, known[check])
		}
		one.AggregatedStatus = localstate.Worst(one.Checks)
		if all = append(all, one); localstate.Worse(one.AggregatedStatus, worst) {
			worst = one.AggregatedStatus
		}
	}
	return all, worst, nil
}

func (e *Endpoints) ServiceHealth(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	all, worst, err := e.healthOf(r.Context(), func(s *api.NodeService) bool { return s.ID == p.Rest })
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return writeNoHealth(w, p, fmt.Sprintf("ServiceId %s not found", p.Rest), map[string]any{"AggregatedStatus": api.HealthCritical, "Service": nil, "Checks": nil})
	}
	return writeHealth(w, p, worst, all[0])
}

func (e *Endpoints) ServicesHealth(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	all, worst, err := e.healthOf(r.Context(), func(s *api.NodeService) bool { return s.Service == p.Rest })
	if err != nil {
		return err
	}
	if len(all) > 0 {
		return writeHealth(w, p, worst, all)
	}
	return writeNoHealth(w, p, fmt.Sprintf("ServiceName %s Not Found", p.Rest), []serviceHealth{})
}

// writeNoHealth responds for a service that does not exist.
func writeNoHealth(w http.ResponseWriter, p *request.Params, reason string, empty any) error {
	if p.Format == "text" {
		return request.Error(http.StatusNotFound, reason)
	}
	w.Header()["Content-Type"], w.Header()["X-Consul-Reason"] = request.JSONType, []string{reason}
	w.WriteHeader(http.StatusNotFound)
	return request.WriteJSON(w, empty, p.Pretty)
}

func writeHealth(w http.ResponseWriter, p *request.Params, worst string, v any) error {
	w.Header()["X-Consul-Reason"] = []string{worst}
	admission.NoRefusal(w)
	if p.Format == "text" {
		w.Header()["Content-Type"] = request.TextType
		w.WriteHeader(codeOf(worst))
		_, _ = w.Write([]byte(worst)) // fails only if the client disconnected
		return nil
	}
	w.Header()["Content-Type"] = request.JSONType
	w.WriteHeader(codeOf(worst))
	return request.WriteJSON(w, v, p.Pretty)
}

func (e *Endpoints) Checks(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	a, err := e.guard.Local(r.Context())
	if err != nil {
		return err
	}
	return request.WriteValue(w, r, p, func(work *cpugate.Work) (any, error) {
		if err := work.Spend(a.Len() * entryEffort); err != nil {
			return nil, err
		}
		return request.FilteredMap(work, p, a.Checks())
	})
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
	if err := a.AddCheck(r.Context(), d.Check); err != nil {
		return localError(err)
	}
	e.node.Warn(d.Warnings)
	return nil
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
	if err := cpugate.Decode(r.Context(), len(body), func() error { return json.Unmarshal(body, &said) }); err != nil {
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
