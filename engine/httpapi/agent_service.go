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
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/checks"
)

// agentService is a service as its node answers about it.
type agentService struct {
	api.NodeService
	Datacenter  string
	ContentHash string `json:",omitempty"`
}

// localError is the answer to what the agent refuses.
func localError(err error) error {
	refusal, ok := errors.AsType[*checks.Refusal](err)
	switch {
	case !ok:
		return err
	case refusal.Unknown:
		return &statusError{http.StatusNotFound, refusal.Text}
	}
	return &statusError{http.StatusBadRequest, refusal.Text}
}

func (h *handler) agentServices(w http.ResponseWriter, r *http.Request, p *params) error {
	a, err := h.local(r.Context())
	if err != nil {
		return err
	}
	services, _ := a.Services()
	if services, err = filteredMap(p, services); err != nil { // here: a filter sees no field of a struct within
		return err
	}
	all := make(map[string]agentService, len(services))
	for id, s := range services {
		all[id] = agentService{NodeService: s, Datacenter: h.datacenter}
	}
	return writeJSON(w, all, p.pretty)
}

// agentService answers with one, and its hash. Who sends that as ?hash waits until it is another one.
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
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(wait + writeTimeout)) // else not a connection, but a test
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
			return context.Cause(ctx)
		}
		h.expireToken(r)
		if a, err = h.local(ctx); err != nil {
			return err
		}
	}
}

// checkRequest is a check as clients register it. Those that Holdfast does not run are refused, and not passed over.
type checkRequest struct {
	checks.Definition
	ID string // as CheckID

	Args, ScriptArgs                                                                 []string
	Script, DockerContainerID, GRPC, H2PING, UDP, AliasNode, AliasService, OSService string
}

func (c *checkRequest) definition() (checks.Definition, error) {
	if c.CheckID == "" {
		c.CheckID = c.ID
	}
	for kind, asked := range map[string]bool{
		"script": len(c.Args)+len(c.ScriptArgs) > 0 || c.Script != "", "Docker": c.DockerContainerID != "", "gRPC": c.GRPC != "", "H2PING": c.H2PING != "",
		"UDP": c.UDP != "", "alias": c.AliasNode+c.AliasService != "", "OS service": c.OSService != "",
	} {
		if asked {
			return checks.Definition{}, badRequest("Invalid check: Holdfast runs no %s checks: use HTTP or TCP, or a TTL that a program of yours renews", kind)
		}
	}
	return c.Definition, nil
}

// serviceRequest is a service as clients register it.
type serviceRequest struct {
	Kind, ID, Name, Address, SocketPath string
	Tags                                []string
	Port                                int
	TaggedAddresses                     map[string]api.ServiceAddress
	Meta                                map[string]string
	Weights                             *api.Weights
	EnableTagOverride                   bool
	Check                               *checkRequest
	Checks                              []checkRequest
	Connect                             *struct {
		Native         bool
		SidecarService json.RawMessage
	}
	Proxy json.RawMessage
}

func (h *handler) agentRegisterService(w http.ResponseWriter, r *http.Request, p *params) error {
	a, err := h.local(r.Context())
	if err != nil {
		return err
	}
	var req serviceRequest
	if err := readPlain(w, r, &req); err != nil {
		return err
	}
	switch {
	case req.Name == "":
		return badRequest("Missing service name")
	case req.Kind != "" || req.Connect != nil && (req.Connect.Native || len(req.Connect.SidecarService) > 0) || len(req.Proxy) > 0 && string(req.Proxy) != "null":
		return unbuilt("services of a mesh (Kind, Connect, Proxy)", "register the service alone")
	}
	s := api.NodeService{
		ID: req.ID, Service: req.Name, Tags: req.Tags, Port: req.Port, Address: req.Address, SocketPath: req.SocketPath, TaggedAddresses: req.TaggedAddresses,
		Meta: req.Meta, EnableTagOverride: req.EnableTagOverride, Weights: api.Weights{Passing: 1, Warning: 1},
	}
	if req.Weights != nil {
		s.Weights = *req.Weights
	}
	if s.Tags == nil {
		s.Tags = []string{}
	}
	if s.Meta == nil {
		s.Meta = map[string]string{}
	}
	if req.Check != nil {
		req.Checks = append(req.Checks, *req.Check)
	}
	var defs []checks.Definition
	for i := range req.Checks {
		d, err := req.Checks[i].definition()
		if err != nil {
			return err
		}
		defs = append(defs, d)
	}
	return localError(a.AddService(r.Context(), s, defs, p.replaceChecks))
}

func (h *handler) agentDeregisterService(_ http.ResponseWriter, r *http.Request, p *params) error {
	a, err := h.local(r.Context())
	if err != nil {
		return err
	}
	return localError(a.RemoveService(r.Context(), p.rest))
}

// agentServiceMaintenance and agentMaintenance have a service, or the node, be critical while somebody works on it.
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

// serviceHealth is how a service of this node is.
type serviceHealth struct {
	AggregatedStatus string
	Service          agentService
	Checks           []api.HealthCheck
}

// statusCodes are for load balancers, which read no JSON.
var statusCodes = map[string]int{api.HealthPassing: http.StatusOK, api.HealthWarning: http.StatusTooManyRequests}

func codeOf(status string) int {
	if c := statusCodes[status]; c != 0 {
		return c
	}
	return http.StatusServiceUnavailable
}

// healthOf are the services of this node that are chosen, in order of ID, and the worst status among them.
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
		one.AggregatedStatus = checks.Worst(one.Checks)
		if all = append(all, one); checks.Worse(one.AggregatedStatus, worst) {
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
		return &statusError{http.StatusNotFound, fmt.Sprintf("ServiceId %s not found", p.rest)}
	}
	return writeHealth(w, p, worst, all[0])
}

func (h *handler) agentServicesHealth(w http.ResponseWriter, r *http.Request, p *params) error {
	all, worst, err := h.healthOf(r.Context(), func(s *api.NodeService) bool { return s.Service == p.rest })
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return &statusError{http.StatusNotFound, fmt.Sprintf("ServiceName %s Not Found", p.rest)}
	}
	return writeHealth(w, p, worst, all)
}

func writeHealth(w http.ResponseWriter, p *params, worst string, v any) error {
	w.Header()["X-Consul-Reason"] = []string{worst}
	if p.form == "text" {
		w.Header()["Content-Type"] = textType
		w.WriteHeader(codeOf(worst))
		_, _ = w.Write([]byte(worst)) // a client that left is no news
		return nil
	}
	w.Header()["Content-Type"] = jsonType
	w.WriteHeader(codeOf(worst))
	return writeJSON(w, v, p.pretty)
}
