// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// newKeyViews is newViews for a prefix. Each instance is a key below the name of its host, whose value is its address.
func newKeyViews(e *epoch) *views { return &views{e: e, ofKeys: true} }

func (r *viewRound) prefix() string { return r.e.prefix + r.service + "/" }

func (r *viewRound) keyRules() string {
	return fmt.Sprintf("key_prefix %q { policy = \"read\" }\nkey_prefix %q { policy = \"deny\" }", r.prefix(), r.prefix()+string(hiddenHost))
}

// asKeys returns the transaction that replaces the keys by some instances. It removes the health from those.
func (r *viewRound) asKeys(instances []instance) []map[string]any {
	op := func(verb, name, value string) map[string]any {
		return map[string]any{"KV": map[string]any{"Verb": verb, "Key": r.prefix() + name, "Value": []byte(value)}}
	}
	ops := []map[string]any{op("delete-tree", "", "")}
	for i, in := range instances {
		instances[i] = instance{address: in.address, id: in.id, host: in.host}
		ops = append(ops, op("set", string(in.host)+"/"+in.id, in.address))
	}
	return ops
}

// list returns no header for a prefix without readable keys.
func (r *viewRound) list(ctx context.Context, to *target, query url.Values) (found []instance, _ http.Header, _ error) {
	var pairs []api.KVPair
	query.Set("recurse", "")
	header, err := to.call(ctx, http.MethodGet, "/v1/kv/"+r.prefix()+"?"+query.Encode(), nil, &pairs)
	if failure, ok := errors.AsType[*api.Error](err); ok && failure.Status == http.StatusNotFound {
		return nil, nil, nil
	}
	for _, pair := range pairs {
		name, id, _ := strings.Cut(strings.TrimPrefix(pair.Key, r.prefix()), "/")
		found = append(found, instance{address: string(pair.Value), id: id, host: host(name)})
	}
	return found, header, err
}
