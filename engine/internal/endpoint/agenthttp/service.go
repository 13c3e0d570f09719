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
	"net/http"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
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
	return e.writeEntries(w, r, p, a, "agent/services", a.Revisions().Services, func(work *cpugate.Work) (any, error) {
		services, err := request.FilteredMap(work, p, a.Services()) // before wrapping, because filters do not see embedded fields
		all := make(map[string]*agentService, len(services))
		for id, s := range services {
			all[id] = &agentService{NodeService: s, Datacenter: e.node.Datacenter}
		}
		return all, err
	})
}

// writeEntries responds with the services or checks that list returns. Requests without ?filter share the response until the
// revision changes, unless that is zero.
func (e *Endpoints) writeEntries(
	w http.ResponseWriter, r *http.Request, p *request.Params, a authz.Local, key string, revision uint64, list func(*cpugate.Work) (any, error),
) error {
	cache := e.cfg.Cache
	if revision == 0 || p.Filter.Text != "" {
		cache = nil
	}
	body, err := memo.Get(r.Context(), cache, key, revision, func(ctx context.Context, _ *memo.Body) (*memo.Body, int, error) {
		work := cpugate.Begin(ctx)
		defer work.Done()
		if err := work.Spend(a.Len() * entryEffort); err != nil {
			return nil, 0, err
		}
		all, err := list(work)
		if err != nil {
			return nil, 0, err
		}
		encoded, err := json.Marshal(all)
		body := memo.NewBody(encoded)
		return body, body.Size(), err
	})
	if err != nil {
		return err
	}
	return request.WriteShared(w, r, p, cache, key, revision, body)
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
	if p.Hash != "" {
		if a, err = e.awaitService(w, r, p, a, min(wait, e.node.Times.MaxWait)); err != nil {
			return err
		}
	}
	s, _, err := e.hashedService(a, p.Rest)
	if err != nil {
		return err
	}
	w.Header()["X-Consul-Contenthash"] = []string{s.ContentHash}
	return request.WriteJSON(w, s, p.Pretty)
}

// hashedService returns a service with its content hash, and a channel that is closed when it may have changed.
func (e *Endpoints) hashedService(a authz.Local, id string) (*agentService, <-chan struct{}, error) {
	s, changed := a.Service(id)
	if s == nil {
		return nil, nil, request.Error(http.StatusNotFound, "unknown service ID: "+id)
	}
	out := &agentService{NodeService: *s, Datacenter: e.node.Datacenter}
	b, err := json.Marshal(out)
	sum := sha256.Sum256(b)
	out.ContentHash = hex.EncodeToString(sum[:8])
	return out, changed, err
}

// awaitService waits while a service has the hash of the request, and returns the caller's view afterwards.
func (e *Endpoints) awaitService(w http.ResponseWriter, r *http.Request, p *request.Params, a authz.Local, wait time.Duration) (authz.Local, error) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(wait + request.WriteTimeout)) // fails only for a test's ResponseWriter
	over := time.NewTimer(wait)
	defer over.Stop()
	ctx, revoke := context.WithCancelCause(r.Context())
	defer revoke(nil)
	defer e.guard.AfterRevocation(ctx, revoke)()
	for last := false; !last; {
		s, changed, err := e.hashedService(a, p.Rest)
		if err != nil || s.ContentHash != p.Hash {
			return a, err
		}
		select {
		case <-changed:
		case <-over.C:
			last = true
		case <-e.node.Stopping:
			last = true
		case <-ctx.Done():
			if last = errors.Is(context.Cause(ctx), authz.ErrModeChanged); !last {
				return a, context.Cause(ctx)
			}
		}
		e.guard.ExpireToken(r)
		if a, err = e.guard.Local(r.Context()); err != nil {
			return a, err
		}
	}
	return a, nil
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

// healthOf returns the health of some services, and their worst status.
func (e *Endpoints) healthOf(instances []localstate.Instance) (all []serviceHealth, worst string) {
	worst = api.HealthPassing
	for i := range instances {
		one := &instances[i]
		status := localstate.Worst(one.Checks)
		all = append(all, serviceHealth{status, agentService{NodeService: one.Service, Datacenter: e.node.Datacenter}, one.Checks})
		if localstate.Worse(status, worst) {
			worst = status
		}
	}
	return all, worst
}

func (e *Endpoints) ServiceHealth(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	a, err := e.guard.Local(r.Context())
	if err != nil {
		return err
	}
	all, worst := e.healthOf(a.InstancesWithID(p.Rest))
	if len(all) == 0 {
		return writeNoHealth(w, p, fmt.Sprintf("ServiceId %s not found", p.Rest), map[string]any{"AggregatedStatus": api.HealthCritical, "Service": nil, "Checks": nil})
	}
	return writeHealth(w, p, worst, all[0])
}

func (e *Endpoints) ServicesHealth(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	a, err := e.guard.Local(r.Context())
	if err != nil {
		return err
	}
	all, worst := e.healthOf(a.InstancesNamed(p.Rest))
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
	return e.writeEntries(w, r, p, a, "agent/checks", a.Revisions().Checks, func(work *cpugate.Work) (any, error) {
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
