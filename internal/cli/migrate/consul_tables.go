// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// consulPaths are the routes of one kind of object.
var consulPaths = map[migrateproto.Kind]struct{ list, one string }{
	migrateproto.KindPolicy: {"/v1/acl/policies", "/v1/acl/policy"},
	migrateproto.KindRole:   {"/v1/acl/roles", "/v1/acl/role"},
	migrateproto.KindMethod: {"/v1/acl/auth-methods", "/v1/acl/auth-method"},
	migrateproto.KindRule:   {"/v1/acl/binding-rules", "/v1/acl/binding-rule"},
	migrateproto.KindToken:  {"/v1/acl/tokens", "/v1/acl/token"},
	migrateproto.KindQuery:  {"/v1/query", "/v1/query"},
	migrateproto.KindNode:   {list: "/v1/catalog/nodes"},
	migrateproto.KindCheck:  {list: "/v1/health/state/any"},
}

// Tables implements Source.
func (c *consul) Tables(ctx context.Context) (t migrateproto.Tables, err error) {
	if c.frozen != nil {
		t = c.frozen.contents.Tables
	} else if t, err = c.readTables(ctx); err != nil {
		return t, err
	}
	c.last, c.ids = t, map[migrateproto.Ref]string{}
	for i := range t.Objects {
		c.ids[t.Objects[i].Folded()] = t.Objects[i].ID
	}
	return t, nil
}

func (c *consul) readTables(ctx context.Context) (t migrateproto.Tables, err error) {
	if t.Sessions, err = c.sessions(ctx); err != nil {
		return t, err
	}
	if t.Objects, err = c.list(ctx, migrateproto.KindQuery); err != nil {
		return t, err
	}
	if err := c.readCatalog(ctx, &t); err != nil {
		return t, err
	}
	if c.acl != migrateproto.ACLOff {
		if err := c.readACLs(ctx, &t); err != nil {
			return t, err
		}
	}
	// The token may have lost permissions during these reads, or during the listing of keys that preceded them.
	switch enabled, err := c.checkToken(ctx); {
	case err != nil:
		return t, err
	case enabled != (c.acl != migrateproto.ACLOff):
		return t, partial("ACLs were enabled or disabled while it was read", "Run the command again.", nil)
	}
	return t, nil
}

func (c *consul) list(ctx context.Context, kind migrateproto.Kind) ([]migrateproto.Object, error) {
	var all []consuldata.Fields
	if _, err := c.get(ctx, consulPaths[kind].list, &all); err != nil {
		return nil, err
	}
	objects := make([]migrateproto.Object, len(all))
	for i, f := range all {
		var err error
		if objects[i], err = f.Object(kind, ""); err != nil {
			return nil, err
		}
	}
	return objects, nil
}

// readACLs reads objects before those that they link to, so that a new link is never mistaken for a dangling one.
func (c *consul) readACLs(ctx context.Context, t *migrateproto.Tables) error {
	cache := map[migrateproto.Ref]migrateproto.Object{}
	for _, kind := range slices.Backward(migrateproto.Kinds()) {
		if !kind.IsACL() {
			continue
		}
		objects, err := c.list(ctx, kind)
		if err == nil && kind != migrateproto.KindRole && kind != migrateproto.KindRule {
			objects, err = c.complete(ctx, kind, objects)
		}
		if err != nil {
			return err
		}
		for _, o := range objects {
			cache[o.Ref] = o
		}
		t.Objects = append(t.Objects, objects...)
	}
	c.cache = cache
	return nil
}

// complete replaces the entries of a list, which lack rules, secrets or configuration, by the whole objects.
func (c *consul) complete(ctx context.Context, kind migrateproto.Kind, stubs []migrateproto.Object) ([]migrateproto.Object, error) {
	missing := make([]bool, len(stubs))
	err := inParallel(ctx, len(stubs), func(ctx context.Context, i int) error {
		o := &stubs[i]
		if known, ok := c.cache[o.Ref]; ok && known.ModifyIndex == o.ModifyIndex && o.ModifyIndex > 0 {
			*o = known
			return nil
		}
		if o.ID == "" { // a legacy token
			return nil
		}
		var f consuldata.Fields
		_, err := c.get(ctx, consulPaths[o.Kind].one+"/"+o.ID, &f)
		if e, ok := errors.AsType[*api.Error](err); ok && (e.Status == http.StatusNotFound || strings.Contains(e.Body, "ACL not found")) {
			missing[i] = true
			return nil
		}
		if err == nil {
			*o, err = f.Object(o.Kind, "")
		}
		return err
	})
	if err != nil || !slices.Contains(missing, true) {
		return stubs, err
	}
	// An object that could not be read counts as deleted only if a new list lacks it too, because a proxy, or a failure
	// to resolve the token, causes the same errors as a deletion.
	again, err := c.list(ctx, kind)
	if err != nil {
		return nil, err
	}
	var found []migrateproto.Object
	listed := objects(again).byRef()
	for i := range stubs {
		if !missing[i] {
			found = append(found, stubs[i])
		} else if listed[stubs[i].Folded()] != nil {
			return nil, transientError{fmt.Errorf("%w: it lists %s %s, but does not return it", ErrPartial, kind, stubs[i].ID)}
		}
	}
	return found, nil
}

func inParallel(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for i := range n {
		group.Go(func() error { return do(ctx, i) })
	}
	return group.Wait()
}

// readCatalog adds the agents, and the external nodes with their services and checks.
func (c *consul) readCatalog(ctx context.Context, t *migrateproto.Tables) error {
	nodes, err := c.list(ctx, migrateproto.KindNode)
	if err != nil {
		return err
	}
	checks, err := c.list(ctx, migrateproto.KindCheck)
	if err != nil {
		return err
	}
	var names map[string][]string
	index, err := c.get(ctx, "/v1/catalog/services", &names)
	if err != nil {
		return err
	}
	if c.agentServices == nil {
		if c.agentServices, err = c.serviceNames(ctx, slices.Sorted(maps.Keys(names))); err != nil {
			return err
		}
	}
	isAgent := map[string]bool{}
	for i := range checks {
		if checks[i].ID == consuldata.SerfHealth {
			isAgent[checks[i].Folded().Node] = true
		}
	}
	nodes = slices.DeleteFunc(nodes, func(n migrateproto.Object) bool {
		if !isAgent[n.Folded().ID] {
			return false
		}
		t.Agents = append(t.Agents, migrateproto.Agent{Node: n.ID, ID: n.Host.ID, Services: c.agentServices[n.ID]})
		return true
	})
	services, err := c.servicesOf(ctx, nodes, index)
	checks = slices.DeleteFunc(checks, func(h migrateproto.Object) bool { return isAgent[h.Folded().Node] })
	t.Objects = slices.Concat(t.Objects, nodes, services, checks)
	return err
}

// servicesOf returns the services of nodes. index is the index of the service list. Cached results are reused while it
// is unchanged.
func (c *consul) servicesOf(ctx context.Context, nodes []migrateproto.Object, index uint64) ([]migrateproto.Object, error) {
	found := make([][]migrateproto.Object, len(nodes))
	err := inParallel(ctx, len(nodes), func(ctx context.Context, i int) error {
		node := nodes[i].ID
		if known, ok := c.services[node]; ok && index == c.servicesIndex {
			found[i] = known
			return nil
		}
		var n struct{ Services map[string]consuldata.Fields }
		if _, err := c.get(ctx, "/v1/catalog/node/"+node, &n); err != nil {
			return err
		}
		for _, id := range slices.Sorted(maps.Keys(n.Services)) {
			o, err := n.Services[id].Object(migrateproto.KindService, node)
			if err != nil {
				return err
			}
			found[i] = append(found[i], o)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	c.services, c.servicesIndex = map[string][]migrateproto.Object{}, index
	for i := range nodes {
		c.services[nodes[i].ID] = found[i]
	}
	return slices.Concat(found...), nil
}

// serviceNames returns the names of the services of each node.
func (c *consul) serviceNames(ctx context.Context, names []string) (map[string][]string, error) {
	instances := make([][]struct{ Node string }, len(names))
	err := inParallel(ctx, len(names), func(ctx context.Context, i int) error {
		_, err := c.get(ctx, "/v1/catalog/service/"+names[i], &instances[i])
		return err
	})
	if err != nil {
		return nil, err
	}
	byNode := map[string][]string{}
	for i, name := range names {
		for _, instance := range instances[i] {
			byNode[instance.Node] = append(byNode[instance.Node], name)
		}
	}
	return byNode, nil
}
