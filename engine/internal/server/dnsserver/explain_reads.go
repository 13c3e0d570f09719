// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/jsonclient"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nearest"
)

// callerTimeout is how long a read of the caller waits for the leader, and then for any server.
const callerTimeout = 3 * time.Second

// readAsCaller reads the catalog of a datacenter with the token of the client that has requested the explanation. It reads from
// the leader. Once that has failed, this and all later reads of the explanation accept the state of any server.
func readAsCaller[T any](ctx context.Context, e *explanation, datacenter string, read func(context.Context, remoteCatalog) (T, error)) (T, error) {
	for {
		c := remoteCatalog{Remote: Remote{Transport: e.in.Requests}, datacenter: datacenter, freshness: Freshness{Leader: !e.leaderless}, takesTurns: true}
		bounded, cancel := context.WithTimeout(ctx, callerTimeout)
		result, err := read(bounded, c)
		cancel()
		if !isOutage(err) || e.leaderless {
			return result, err
		}
		e.leaderless = true
	}
}

// isOutage reports whether a read failed for another reason than its content, its token or a limit.
func isOutage(err error) bool {
	if refusal, ok := errors.AsType[*jsonclient.StatusError](err); ok {
		return refusal.Status >= http.StatusInternalServerError
	}
	_, limited := errors.AsType[*budget.Refusal](err)
	return err != nil && !limited && !errors.Is(err, errNotFound)
}

func isDenial(err error) bool {
	refusal, ok := errors.AsType[*jsonclient.StatusError](err)
	return ok && refusal.Status == http.StatusForbidden
}

// readAsDNS performs a read as a real DNS query would: from the node's Source, with the DNS token, and within a query's timeout.
// It returns no error, because a failure is part of the explanation: it records in e.failure that the response is SERVFAIL.
func readAsDNS[T any](ctx context.Context, e *explanation, read func(context.Context) (T, error)) (result T) {
	ctx, cancel := context.WithTimeout(ctx, e.timeout(e.subject))
	defer cancel()
	result, err := read(ctx)
	switch { // the error's text may name the DNS token
	case err == nil:
	case isDenial(err):
		e.failure = servfail("the DNS token is refused", "Grant it read permission on the service and on all nodes, in both datacenters.")
	default:
		e.failure = servfail("this node cannot read the catalog", "Run holdfast status.")
	}
	return result
}

// identify resolves the tokens. It must follow the reads.
func (e *explanation) identify(ctx context.Context) (err error) {
	e.caller, err = e.in.Caller(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, callerTimeout) // a client node may need a server
	defer cancel()
	e.token, err = e.in.Token(ctx)
	if errors.Is(err, acl.ErrUnknown) {
		e.failure = servfail("the DNS token does not exist or has expired", "Create the token, or give the node another.")
	}
	return nil // after any other error, an entry that DNS lacks counts as outdated
}

// tolerate returns the error of the caller's read, unless the node's own copy can be explained without that.
func (e *explanation) tolerate(err error) error {
	if isOutage(err) && e.failure == nil && e.subject.datacenter == "" {
		return nil
	}
	return err
}

// mayShow reports whether the caller may see an entry that DNS has and its own read has not returned. In another datacenter,
// other rules apply than those of e.caller.
func (e *explanation) mayShow(node, service string) bool {
	return e.subject.datacenter == "" && e.caller.May(aclrules.Node, node, aclrules.Read) && (service == "" || e.caller.May(aclrules.Service, service, aclrules.Read))
}

func (e *explanation) currentInstances(ctx context.Context, datacenter, service string) ([]api.ServiceEntry, error) {
	return readAsCaller(ctx, e, datacenter, func(ctx context.Context, c remoteCatalog) (all []api.ServiceEntry, err error) {
		err = c.get(ctx, "/v1/health/service/"+service, url.Values{}, &all)
		return all, err
	})
}

// A nameList returns the names of one kind that the caller may read.
type nameList func(context.Context, remoteCatalog) ([]string, error)

func datacenterNames(ctx context.Context, c remoteCatalog) (all []string, err error) {
	c.datacenter = ""
	err = c.get(ctx, "/v1/catalog/datacenters", url.Values{}, &all)
	return all, err
}

func serviceNames(ctx context.Context, c remoteCatalog) ([]string, error) {
	var tags map[string][]string
	err := c.get(ctx, "/v1/catalog/services", url.Values{}, &tags)
	return slices.Collect(maps.Keys(tags)), err
}

func nodeNames(ctx context.Context, c remoteCatalog) (names []string, err error) {
	var all []struct{ Node string }
	err = c.get(ctx, "/v1/catalog/nodes", url.Values{}, &all)
	for _, n := range all {
		names = append(names, n.Node)
	}
	return names, err
}

func queryNames(ctx context.Context, c remoteCatalog) (names []string, err error) {
	var all []struct{ Name string }
	err = c.get(ctx, "/v1/query", url.Values{}, &all)
	for _, q := range all {
		names = append(names, q.Name)
	}
	return names, err
}

// noteUnknown says that nothing readable has a name, and suggests a similar one if the caller can list those.
func (e *explanation) noteUnknown(ctx context.Context, noun, name string, list nameList) error {
	why := reason(api.ReasonNotFound, "no %s that you may read is named %q", noun, name)
	known, _ := readAsCaller(ctx, e, e.subject.datacenter, list) // a suggestion is optional
	if err := suggest(ctx, &why, name, known); err != nil {
		return err
	}
	e.out.Notes = append(e.out.Notes, why)
	return nil
}

// suggest adds the known name that is nearest to an unknown one, if any is near.
func suggest(ctx context.Context, why *api.Reason, name string, known []string) error {
	work := cpugate.Begin(ctx)
	defer work.Done()
	var near []string
	for _, one := range known {
		if err := work.Spend(len(name) + len(one)); err != nil {
			return err
		}
		one = strings.ToLower(one)
		if one != strings.ToLower(name) && max(len(one), len(name)) <= maxNameBytes && nearest.Of(name, []string{one}) != "" {
			near = append(near, one)
		}
	}
	slices.Sort(near)
	why.Suggestion = nearest.Of(name, near)
	if why.Suggestion != "" {
		why.Remedy = "Did you mean " + quote(why.Suggestion) + "?"
	}
	return nil
}

// maxNameBytes is the length of the longest DNS name. It bounds the cost of comparing two names.
const maxNameBytes = 255

// unavailable is the Catalog of a Source that has failed.
type unavailable struct{ err error }

func (u unavailable) Node(context.Context, string) (api.Node, bool, error) {
	return api.Node{}, false, u.err
}

func (u unavailable) NodesAt(context.Context, netip.Addr) ([]api.Node, error)  { return nil, u.err }
func (u unavailable) HasNodeBelow(context.Context, string) (bool, error)       { return false, u.err }
func (u unavailable) Service(context.Context, string) (*Service, error)        { return nil, u.err }
func (u unavailable) ServicesAt(context.Context, netip.Addr) ([]string, error) { return nil, u.err }

func (u unavailable) Query(context.Context, Execution) (api.QueryResult, bool, error) {
	return api.QueryResult{}, false, u.err
}
