// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// viaEntry marks a forwarded request in the Via header (RFC 9110, 7.6.3). Client nodes relay that header, unlike the
// Holdfast- headers.
const viaEntry = "1.1 holdfast-datacenter"

// Forward sends a request to another datacenter. The node presents its own certificate there, and that cluster may have
// no ACLs, so the request must be authorized here first. needs, rest and action come from the request's route, and are
// empty if it has none.
func (g *Guard) Forward(w http.ResponseWriter, r *http.Request, there http.Handler, needs Right, rest, action string) error {
	p, err := request.ParseParams(r.URL.RawQuery)
	switch {
	case err != nil:
		return err
	case slices.ContainsFunc(r.Header.Values("Via"), func(via string) bool { return strings.Contains(via, viaEntry) }):
		return request.Error(http.StatusLoopDetected, fmt.Sprintf(
			"a request for the datacenter %q was forwarded to a node of %q: correct the addresses in other_datacenters", p.Datacenter, g.node.Datacenter))
	case g.Setup.SetupPending():
		return contract.ErrSetupPending
	}
	r = g.Identify(w, r)
	out := r.Clone(r.Context())
	out.Header.Add("Via", viaEntry)
	var txn []byte
	if r.URL.Path == "/v1/txn" {
		if txn, err = request.ReadBody(w, r, g.Restrictions.TxnLimit()); err != nil {
			return err
		}
		out.Body = io.NopCloser(bytes.NewReader(txn))
	}
	authorize := func(ctx context.Context) error {
		id, err := g.identityIn(ctx, &p, request.SecretOf(r))
		if err != nil || id == nil {
			return err
		}
		if !needs.Forwards() {
			return id.Check(aclrules.ACL, "", aclrules.Write) // the route may exist in a later version
		}
		return needs.forward(id, &forwarded{r, &p, rest, needs.access(r), txn})
	}
	if err := authorize(r.Context()); err != nil {
		return err
	}
	telemetry.Process().ConsulCount("rpc.cross-dc", 1, telemetry.Label{Name: "datacenter", Value: strings.ToLower(p.Datacenter)})
	if action != "" { // the other datacenter's log has the result, but not the client's address
		g.audit.write(hclog.Info, "administrative action", r, 0, []string{"action", action, "by", g.actor(r), "datacenter", p.Datacenter, "result", "forwarded"})
	}
	if r.Method != http.MethodGet {
		there.ServeHTTP(w, out)
		return nil
	}
	ctx, stop := g.WhileAuthorized(r, authorize)
	defer stop()
	guarded := &reauthorizing{ResponseWriter: w, authorize: func() error { return authorize(r.Context()) }}
	there.ServeHTTP(guarded, out.WithContext(ctx))
	return guarded.err
}

// identityIn returns a token's identity with the policies that apply to the datacenter of a request. Tokens that belong
// to this node alone, such as the owner token, are unknown.
func (g *Guard) identityIn(ctx context.Context, p *request.Params, secret string) (*acl.Identity, error) {
	if id, err := g.SettledIdentity(ctx, p.Consistency()); err != nil || id == nil {
		return nil, err
	}
	state, _, err := g.Catalog(ctx, "default", contract.Stale)
	if err != nil {
		return nil, err
	}
	_, allows := g.Access.On()
	return g.authorities.of(strings.ToLower(p.Datacenter)).Resolve(state.All, secret, allows)
}

// remoteAuthorities has an authority for each other datacenter that has been called. The zero value is ready for use.
type remoteAuthorities struct {
	mu     sync.Mutex
	byName map[string]*acl.Authority
}

func (a *remoteAuthorities) of(datacenter string) *acl.Authority {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byName == nil {
		a.byName = map[string]*acl.Authority{}
	}
	if a.byName[datacenter] == nil {
		a.byName[datacenter] = &acl.Authority{Datacenter: datacenter}
	}
	return a.byName[datacenter]
}

// reauthorizing discards the response to a request that is no longer authorized when the response starts.
type reauthorizing struct {
	http.ResponseWriter
	authorize func() error
	started   bool
	err       error
}

// WriteHeader implements http.ResponseWriter.
func (w *reauthorizing) WriteHeader(status int) {
	w.started = true
	if w.err = w.authorize(); w.err != nil {
		clear(w.Header())
		return
	}
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *reauthorizing) Write(b []byte) (int, error) {
	if !w.started {
		w.WriteHeader(http.StatusOK)
	}
	if w.err != nil {
		return 0, w.err
	}
	return w.ResponseWriter.Write(b)
}

// FlushError is for http.ResponseController.
func (w *reauthorizing) FlushError() error {
	if w.err != nil {
		return w.err
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap is for http.ResponseController.
func (w *reauthorizing) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// A forwarded is a request for another datacenter.
type forwarded struct {
	*http.Request
	params *request.Params
	rest   string // the path after the route's prefix
	access aclrules.Access
	txn    []byte // the body of a transaction
}

// A forwardRule authorizes a request for another datacenter. This node has neither that cluster's state nor a way to filter
// its response, so a rule requires permission on everything that the request could read or change.
type forwardRule func(*acl.Identity, *forwarded) error

// forwardAll requires access to all names of the resources.
func forwardAll(resources ...aclrules.Resource) forwardRule {
	return func(id *acl.Identity, f *forwarded) error { return mayAll(id, f.access, resources...) }
}

// forwardNamed requires access to the name in the path, and to all names of the other resources.
func forwardNamed(named aclrules.Resource, others ...aclrules.Resource) forwardRule {
	return func(id *acl.Identity, f *forwarded) error {
		return cmp.Or(id.Check(named, f.rest, f.access), mayAll(id, f.access, others...))
	}
}

// forwardControl returns the rule for routes whose writes can give the caller control of a cluster.
func forwardControl(read forwardRule) forwardRule {
	return func(id *acl.Identity, f *forwarded) error {
		if f.access == aclrules.Write {
			return mayAll(id, aclrules.Write, aclrules.ACL, aclrules.Operator)
		}
		return read(id, f)
	}
}

func forwardKey(id *acl.Identity, f *forwarded) error {
	if f.Method != http.MethodPut && (f.params.Recurse || f.params.Keys) {
		return cmp.Or(id.CheckAll(aclrules.Key, f.rest, f.access), id.CheckList(f.rest)) // write includes list
	}
	return id.Check(aclrules.Key, f.rest, f.access)
}

func forwardQuery(id *acl.Identity, f *forwarded) error {
	if f.Method == http.MethodGet && strings.HasSuffix(f.rest, "/execute") {
		return mayAll(id, f.access, aclrules.Service, aclrules.Node)
	}
	return mayAll(id, f.access, aclrules.Query)
}

func forwardACLWrite(id *acl.Identity, _ *forwarded) error {
	return id.Check(aclrules.ACL, "", aclrules.Write)
}

// mayAll requires an access to all names of the resources.
func mayAll(id *acl.Identity, access aclrules.Access, resources ...aclrules.Resource) error {
	for _, resource := range resources {
		if err := id.CheckAll(resource, "", access); err != nil {
			return err
		}
	}
	return nil
}

func forwardTxn(id *acl.Identity, f *forwarded) error {
	var ops []request.TxnOp
	if err := json.Unmarshal(f.txn, &ops); err != nil {
		return request.BadRequest("Failed to parse body: %v", err)
	}
	for _, o := range ops {
		var verb kv.Verb
		if o.KV != nil {
			verb = kv.VerbOf(o.KV.Verb)
		} else if op, _, err := o.Row(""); err == nil {
			verb = op.Verb
		}
		access := accessOf(verb)
		if verb == 0 {
			access = aclrules.Write
		}
		var err error
		switch {
		case o.KV == nil:
			err = mayAll(id, access, aclrules.Service, aclrules.Node)
		case verb == 0, verb == kv.VerbGetTree, verb == kv.VerbDeleteTree:
			err = id.CheckAll(aclrules.Key, o.KV.Key, access)
		default:
			err = id.Check(aclrules.Key, o.KV.Key, access)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
