// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"
	"unicode/utf8"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// consul is a Consul cluster as Source and Target. It uses only the HTTP API.
type consul struct {
	*client
	acl     migrateproto.ACLMode
	version string
	// guard, if set, may refuse the restore of a snapshot.
	guard func(context.Context) error
	// frozen, if set, is read in place of the API.
	frozen *frozen
	// missedAt is when Fence has last failed to check a server.
	missedAt time.Time

	// cache holds the complete ACL objects that the last call of Tables fetched individually, because Consul's lists
	// omit some fields. last is the result of that call.
	cache map[migrateproto.Ref]migrateproto.Object
	last  migrateproto.Tables
	// services caches the services of the external nodes, by node, as of servicesIndex.
	services      map[string][]migrateproto.Object
	servicesIndex uint64
	// agentServices are the names of services by node, as of the first call of Tables.
	agentServices map[string][]string
	// ids holds the Consul ID of each object that Apply may refer to. Tables resets it.
	ids map[migrateproto.Ref]string
}

// Describe implements Source.
func (c *consul) Describe(ctx context.Context) (Info, error) {
	enabled, tokenErr := c.checkToken(ctx)
	if tokenErr != nil && !refusedByFence(tokenErr) {
		return Info{}, tokenErr
	}
	var self agentSelf
	if _, err := c.get(ctx, "/v1/agent/self", &self); err != nil {
		return Info{}, err
	}
	// Under the fence, the token cannot be read. That is safe, because a snapshot is never filtered, and Tables checks the token again.
	if tokenErr != nil && !self.Config.Server {
		return Info{}, tokenErr
	}
	mode, keyList, err := c.enforcement(ctx, enabled, &self)
	if err != nil {
		return Info{}, err
	}
	c.version, c.acl = self.Config.Version, mode
	info := Info{
		Product: Consul, TokenHash: c.tokenHash(), Sealed: isZero(self.DebugConfig.RequestLimitsReadRate),
		State: migrateproto.State{Datacenter: self.Config.Datacenter, ACL: mode, Enforces: consulEnforces(keyList)},
	}
	if !info.Sealed && c.frozen == nil { // Consul retries a refused list of peers for more than ten seconds
		info.Notes = c.notes(ctx)
	}
	return info, nil
}

// notes describes the data of features that Holdfast lacks. It ignores errors, because Consul versions and editions
// that lack a feature respond with one.
func (c *consul) notes(ctx context.Context) (notes []string) {
	list := func(path string) (all []struct{ Name string }) {
		_, _ = c.get(ctx, path, &all)
		return all
	}
	mesh := len(list("/v1/connect/intentions"))
	for _, kind := range []string{"proxy-defaults", "service-defaults", "service-resolver", "service-router", "service-splitter", "ingress-gateway", "terminating-gateway", "api-gateway", "exported-services", "mesh"} {
		mesh += len(list("/v1/config/" + kind))
	}
	notes = meshNote(mesh)
	for _, scope := range [][2]string{{"Namespace", "/v1/namespaces"}, {"Admin partition", "/v1/partitions"}, {"Peering", "/v1/peerings"}} {
		for _, s := range list(scope[1]) {
			if s.Name != "default" {
				notes = append(notes, fmt.Sprintf("%s %s, with all its data", scope[0], s.Name))
			}
		}
	}
	return notes
}

func meshNote(n int) []string {
	if n == 0 {
		return nil
	}
	return []string{fmt.Sprintf("Intentions and configuration entries (%d): Holdfast has no service mesh", n)}
}

// KeyIndex implements Source. For a missing key, Consul returns the index of the last change of any key.
func (c *consul) KeyIndex(ctx context.Context) (uint64, error) {
	if c.frozen != nil {
		return c.frozen.contents.Index, nil
	}
	index, err := c.get(ctx, "/v1/kv/"+uuid.NewV4().String(), nil)
	switch {
	case !hasStatus(err, http.StatusNotFound):
		return 0, cmp.Or(err, errors.New("the source returned a key that cannot exist"))
	case index == 0:
		return 0, errors.New("the source sent no X-Consul-Index header")
	}
	return index, nil
}

type consulKey struct {
	Key, Session                               string
	Value                                      []byte
	Flags, LockIndex, CreateIndex, ModifyIndex uint64
}

const notUTF8 = "its name is not valid UTF-8: only holdfast import can read it, from a snapshot"

// Keys implements Source.
func (c *consul) Keys(ctx context.Context, fn func(*migrateproto.Key) error) error {
	if c.frozen != nil {
		return c.frozen.keys(fn)
	}
	listed := false
	index, err := c.do(ctx, request{method: http.MethodGet, path: "/v1/kv/", query: "recurse&consistent"}, each(func(e *consulKey) error {
		listed = true
		k := &migrateproto.Key{Name: []byte(e.Key), Value: e.Value, Flags: e.Flags, Session: e.Session, LockIndex: e.LockIndex, CreateIndex: e.CreateIndex, ModifyIndex: e.ModifyIndex}
		k.Unsupported = consuldata.OverLimit(len(k.Name), uint64(len(k.Value)))
		if bytes.ContainsRune(k.Name, utf8.RuneError) { // JSON may have replaced invalid bytes
			var exact []consulKey
			if _, err := c.get(ctx, "/v1/kv/"+e.Key, &exact); err != nil && !hasStatus(err, http.StatusNotFound) {
				return err
			}
			if len(exact) == 0 || exact[0].CreateIndex != e.CreateIndex {
				k.Unsupported = notUTF8
			}
		}
		return fn(k)
	}))
	if !listed && index > 0 && hasStatus(err, http.StatusNotFound) {
		return nil
	}
	return err
}

// tombstones returns the deletions that Consul remembers. Only a snapshot has them.
func (c *consul) tombstones() map[string]uint64 {
	if c.frozen == nil {
		return nil
	}
	return c.frozen.contents.Tombstones
}

// Checksum implements Target.
func (c *consul) Checksum(ctx context.Context) (sum migrateproto.Checksum, err error) {
	err = c.Keys(ctx, func(k *migrateproto.Key) error {
		if k.Unsupported == "" {
			sum.Add(k.Digest())
		}
		return nil
	})
	return sum, err
}
