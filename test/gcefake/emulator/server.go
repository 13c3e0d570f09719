// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/discovery"
)

// Server emulates one project. It is an http.Handler for /compute/v1/.
type Server struct {
	config Config
	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // running timer callbacks
	mu     struct {
		sync.Mutex
		closed bool
		serial uint64 // counter for operation names, IDs and external addresses

		networks    table[*computepb.Network]
		subnetworks table[*computepb.Subnetwork]
		firewalls   table[*computepb.Firewall]
		images      table[*computepb.Image]
		disks       table[*computepb.Disk]
		instances   table[*computepb.Instance]
		addresses   table[*computepb.Address]
		groups      table[*computepb.InstanceGroup]
		templates   table[*computepb.InstanceTemplate]
		members     map[uint64][]uint64 // instance IDs by group ID
		public      []*computepb.Image  // of other projects
		guests      map[uint64]*guest   // by instance id
		exhausted   map[string]bool     // by zone
		out         map[string]bool     // unavailable zones
		reserved    map[string]usage    // by region: what running operations will add

		denied   map[string][]string // permissions, by project
		unlisted map[string]bool     // by collection/name
		metadata []*computepb.Items  // of the project
		policies []string            // enforced constraints
		services []string            // enabled APIs
		logins   []Login
		askedFor map[string]int // requests that named a new service account, by API and account
		rates    rates

		operations []*operation
		busy       map[string]*operation // operation in progress, by resource path
		replays    map[string]replay     // by requestId
		faults     []*Injected
		calls      []*Call
	}
}

// New returns a server for a new project.
func New(c Config) (*Server, error) {
	c, err := defaults(c)
	if err != nil {
		return nil, err
	}
	s := &Server{config: c}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.mu.networks = newTable[*computepb.Network]("networks")
	s.mu.subnetworks = newTable[*computepb.Subnetwork]("subnetworks")
	s.mu.firewalls = newTable[*computepb.Firewall]("firewalls")
	s.mu.images = newTable[*computepb.Image]("images")
	s.mu.disks = newTable[*computepb.Disk]("disks")
	s.mu.instances = newTable[*computepb.Instance]("instances")
	s.mu.addresses = newTable[*computepb.Address]("addresses")
	s.mu.groups, s.mu.members = newTable[*computepb.InstanceGroup]("instanceGroups"), map[uint64][]uint64{}
	s.mu.templates = newTable[*computepb.InstanceTemplate]("instanceTemplates")
	s.mu.guests = map[uint64]*guest{}
	s.mu.exhausted = map[string]bool{}
	s.mu.out = map[string]bool{}
	s.mu.reserved = map[string]usage{}
	s.mu.busy = map[string]*operation{}
	s.mu.replays = map[string]replay{}
	s.mu.policies, s.mu.askedFor = c.Policies, map[string]int{}
	s.mu.services = c.Services
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seedLocked()
	return s, nil
}

// seedLocked creates the initial metadata, images and default network.
func (s *Server) seedLocked() {
	if s.enforcesLocked(RequireOSLogin) {
		s.mu.metadata = []*computepb.Items{{Key: new("enable-oslogin"), Value: new("true")}}
	}
	for _, p := range append(DefaultImages(), s.config.Images...) {
		if p.Project == s.config.Project {
			s.mu.images.put("global", publicImage(p))
		} else {
			s.mu.public = append(s.mu.public, publicImage(p))
		}
	}
	if s.config.WithoutDefaultNetwork {
		return
	}
	network := &computepb.Network{Name: new("default"), AutoCreateSubnetworks: new(true)}
	s.addNetworkLocked(network)
	if !s.config.WithoutDefaultRules {
		s.addDefaultRulesLocked(network)
	}
}

// Close cancels the operations in progress, including their calls to Machines, and waits for them. Later requests still
// get a response, but their operations never advance.
func (s *Server) Close() {
	s.mu.Lock()
	s.mu.closed = true
	s.mu.Unlock()
	s.cancel()
	s.wg.Wait()
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, hr *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, hr.Body, 10<<20))
	if err != nil {
		return // the client disconnected, or the body is too large
	}
	admin := strings.HasPrefix(hr.URL.Path, AdminPath+"/")
	if admin {
		hr = hr.Clone(hr.Context())
		hr.URL.Path, hr.URL.RawPath = strings.TrimPrefix(hr.URL.Path, AdminPath), strings.TrimPrefix(hr.URL.RawPath, AdminPath)
	}
	if s.serveTunnel(w, hr) || s.serveImpersonation(w, hr, body) || s.serveOtherAPIs(w, hr, body) || s.serveServiceUsage(w, hr, body) || s.serveKeyFiles(w, hr) {
		return
	}
	call := &Call{Time: s.config.Clock.Now(), Path: strings.TrimPrefix(hr.URL.Path, "/compute/v1/"), RequestID: hr.URL.Query().Get("requestId")}
	matched, violations := s.config.Document.Match(hr.Method, hr.URL.EscapedPath())
	r := &request{method: matched.Method, params: matched.Params, path: call.Path, query: hr.URL.Query(), body: body, admin: admin}
	r.version = hr.Header.Get("X-Goog-Api-Version")
	if r.method != nil {
		call.Method, call.Scope, call.Name = r.method.ID, r.scope(), r.name()
		violations = append(violations, s.config.Document.Check(r.method, r.documentedQuery(), body)...)
	}
	call.Violations = violations

	defer s.notifyCall(call)
	s.mu.Lock()
	s.mu.calls = append(s.mu.calls, call)
	fault := *s.faultLocked(call.Method, r.target(call.Name))
	call.Fault = fault.HTTP != nil || fault.Operation != nil || fault.Lost || fault.Reset || fault.Then != nil
	s.mu.Unlock()
	if fault.Reset {
		reset(w)
		return
	}
	r.fail = fault.Operation

	status, out := http.StatusOK, []byte(nil)
	if fault.HTTP != nil {
		err = fault.HTTP
	} else {
		out, err = s.answer(hr, r, call)
	}
	if err != nil {
		status, out = failure(err)
	}
	s.pause(hr.Context())
	if fault.Then != nil {
		fault.Then()
	}
	if fault.Lost {
		panic(http.ErrAbortHandler)
	}
	s.mu.Lock()
	call.Status = status
	s.mu.Unlock()
	w.Header().Set("Content-Type", "application/json; charset=UTF-8")
	w.WriteHeader(status)
	_, _ = w.Write(out) // the client may have gone
}

// notifyCall passes a copy of call to Config.OnCall.
func (s *Server) notifyCall(call *Call) {
	if s.config.OnCall == nil {
		return
	}
	s.mu.Lock()
	told := *call
	s.mu.Unlock()
	s.config.OnCall(told)
}

// answer executes a request and returns the response body.
func (s *Server) answer(hr *http.Request, r *request, call *Call) ([]byte, error) {
	if s.config.Token != "" && hr.Header.Get("Authorization") != "Bearer "+s.config.Token {
		return nil, &HTTPError{Status: http.StatusUnauthorized, Reason: "authError",
			Message: "Request had invalid authentication credentials. Expected OAuth 2 access token, login cookie or other valid authentication credential."}
	}
	if len(call.Violations) > 0 {
		return nil, violated(call.Violations)
	}
	if err := s.checkScope(r); err != nil {
		return nil, err
	}
	handle := handlers[r.method.ID]
	if handle == nil {
		return nil, &HTTPError{Status: http.StatusNotImplemented, Reason: "notImplemented", Message: r.method.ID + " is not emulated"}
	}
	if r.method.Verb() == "wait" {
		s.awaitOperation(hr.Context(), r)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if zone, ok := strings.CutPrefix(r.scope(), "zones/"); ok && s.mu.out[zone] {
		return nil, BackendError(http.StatusServiceUnavailable)
	}
	if err := s.admitLocked(r); err != nil {
		return nil, err
	}
	msg, err := s.replayLocked(r)
	if msg == nil && err == nil {
		msg, err = handle(s, r)
	} else {
		call.Replayed = err == nil
	}
	if err != nil {
		return nil, err
	}
	if r.operation != nil {
		call.Operation = r.operation.msg.GetName()
	}
	out, err := protojson.MarshalOptions{}.Marshal(msg)
	if err != nil {
		return nil, err
	}
	if wrong := s.config.Document.CheckResponse(r.method, out); len(wrong) > 0 {
		return nil, fmt.Errorf("the emulator's response to %s does not match the discovery document: %v", r.method.ID, wrong)
	}
	return out, nil
}

// admitLocked applies the project's enabled APIs, permissions, organization policies and rate limits to a request.
func (s *Server) admitLocked(r *request) error {
	if err := s.requireEnabledLocked(ComputeAPI); err != nil {
		return err
	}
	if r.admin {
		return nil
	}
	if err := s.authorizeLocked(r); err != nil {
		return err
	}
	if err := s.checkPoliciesLocked(r); err != nil {
		return err
	}
	return s.limitRateLocked(r)
}

var requestID = regexp.MustCompile(`^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$`)

// replayLocked returns the operation of an earlier request with the same request ID, or nil if the ID is new or absent.
func (s *Server) replayLocked(r *request) (answer, error) {
	id := r.query.Get("requestId")
	if !r.query.Has("requestId") {
		return nil, nil
	}
	if !requestID.MatchString(id) || strings.Trim(id, "0-") == "" {
		return nil, invalid("requestId", id, "A request ID must be a valid, nonzero UUID.")
	}
	before, ok := s.mu.replays[id]
	if !ok {
		return nil, nil
	}
	if before.fingerprint != r.fingerprint() {
		return nil, invalid("requestId", id, "The request ID was used before, for a different request.")
	}
	r.operation = before.op
	return before.op.msg, nil
}

// pause waits for Config.Latency.
func (s *Server) pause(ctx context.Context) {
	if s.config.Latency <= 0 {
		return
	}
	over := make(chan struct{}) // closed by the clock
	s.config.Clock.AfterFunc(s.config.Latency, func() { close(over) })
	select {
	case <-over:
	case <-ctx.Done():
	case <-s.ctx.Done():
	}
}

func violated(violations []discovery.Violation) error {
	var lines []string
	for _, v := range violations {
		lines = append(lines, v.String())
	}
	return badRequest("invalid", "Invalid request: %s", strings.Join(lines, "; "))
}

// failure converts an error to an HTTP status and body.
func failure(err error) (int, []byte) {
	answer, ok := errors.AsType[*HTTPError](err)
	if !ok {
		answer = &HTTPError{Status: http.StatusInternalServerError, Reason: "internalError", Message: err.Error()}
	}
	var out bytes.Buffer
	if err := json.NewEncoder(&out).Encode(answer); err != nil {
		return http.StatusInternalServerError, nil
	}
	return answer.Status, out.Bytes()
}

// reset closes the connection with a TCP RST.
func reset(w http.ResponseWriter) {
	if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
		if tcp, ok := conn.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0)
		}
		_ = conn.Close()
		return
	}
	panic(http.ErrAbortHandler)
}

// Call is one request that reached the server.
type Call struct {
	Time      time.Time
	Method    string // compute.disks.insert; "" when the document has no such method
	Path      string // as sent, without the query
	Scope     string // zones/us-east4-a, regions/us-east4, global; "" for none
	Name      string // of the resource: from the path, or from the body of an insert
	RequestID string

	Status    int    // 0 if the connection was closed without a response
	Operation string // name of the operation that the call started or replayed
	Replayed  bool   // the request had already been executed
	Fault     bool   // an injected fault hit the call
	// Violations lists the violations of the discovery document. It is empty for a correct client.
	Violations []discovery.Violation
}

// Calls returns the log of calls, in the order in which they arrived.
func (s *Server) Calls() []Call {
	s.mu.Lock()
	defer s.mu.Unlock()
	calls := make([]Call, len(s.mu.calls))
	for i, c := range s.mu.calls {
		calls[i] = *c
	}
	return calls
}

// ForgetCalls empties the log and refills the rate quotas, for tests that fit many applies into a minute.
func (s *Server) ForgetCalls() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.calls, s.mu.rates = nil, rates{}
}

// Count counts the logged calls, grouped by key. Calls with an empty key are ignored. For example, to count calls per
// node, map each resource name to its node.
func (s *Server) Count(key func(Call) string) map[string]int {
	counts := map[string]int{}
	for _, c := range s.Calls() {
		if k := key(c); k != "" {
			counts[k]++
		}
	}
	return counts
}

// Violations returns the calls that the discovery document does not allow.
func (s *Server) Violations() []Call {
	return slices.DeleteFunc(s.Calls(), func(c Call) bool { return len(c.Violations) == 0 })
}
