// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// Consul chooses the ID of a new session, so a session cannot go back to it. A stand-in holds its locks instead. Nobody renews a
// stand-in, so the locks become free exactly as if their holder had died. A session that Consul still has keeps its locks.

const (
	standInPrefix = "holdfast stand-in for "
	// standInTTL is for a session without a TTL. Its holder learns of the loss from its next read.
	standInTTL = 10 * time.Second
)

// IsStandIn reports whether a session is a stand-in, which has no client.
func IsStandIn(s *api.Session) bool { return strings.HasPrefix(s.Name, standInPrefix) }

// Sessions returns Consul's sessions.
func (f Fleet) Sessions(ctx context.Context) ([]api.Session, error) { return f.c.sessions(ctx) }

func (c *consul) sessions(ctx context.Context) ([]api.Session, error) {
	var listed []consuldata.Fields
	_, err := c.get(ctx, "/v1/session/list", &listed)
	if err != nil {
		return nil, err
	}
	all := make([]api.Session, len(listed))
	for i, f := range listed {
		all[i], err = f.Session()
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// HoldLocks makes Consul's sessions and locks stand for the given ones, and restarts their TTLs. It destroys all other sessions,
// except those that clients have created after the index of the receipt, which also keep their locks. No key's value changes, but a
// missing key is created empty. It may be repeated.
func (f Fleet) HoldLocks(ctx context.Context, sessions []migrateproto.Session, receipt *migrateproto.Receipt) error {
	existing, err := f.Sessions(ctx)
	if err != nil {
		return err
	}
	self, err := f.c.agentSelf(ctx)
	if err != nil {
		return err
	}
	known := map[string]string{} // the ID in Consul, by the ID that it stands for
	ofClients := map[string]bool{}
	for i := range existing {
		ofClients[existing[i].ID] = receipt != nil && receipt.Index > 0 && existing[i].CreateIndex > receipt.Index && !IsStandIn(&existing[i])
		known[existing[i].ID] = existing[i].ID
		if original, ok := strings.CutPrefix(existing[i].Name, standInPrefix); ok {
			known[original] = cmp.Or(known[original], existing[i].ID)
		}
	}
	ids := make([]string, len(sessions))
	err = inParallel(ctx, len(sessions), func(ctx context.Context, i int) (err error) {
		ids[i], err = f.revive(ctx, &sessions[i], known[sessions[i].ID], &self)
		return err
	})
	if err != nil {
		return err
	}
	holders, kept := map[string]string{}, map[string]bool{}
	for i := range sessions {
		kept[ids[i]] = true
		for _, key := range sessions[i].Locks {
			holders[string(key)] = ids[i]
		}
	}
	if err := f.setHolders(ctx, holders, ofClients); err != nil {
		return err
	}
	ended := slices.DeleteFunc(existing, func(s api.Session) bool { return kept[s.ID] || ofClients[s.ID] })
	return inParallel(ctx, len(ended), func(ctx context.Context, i int) error {
		_, err := f.c.do(ctx, request{method: http.MethodPut, path: "/v1/session/destroy/" + ended[i].ID}, nil)
		return err
	})
}

// revive renews the session with an ID, or creates a stand-in if that is gone and s has locks. It returns the ID in Consul.
func (f Fleet) revive(ctx context.Context, s *migrateproto.Session, id string, server *agentSelf) (string, error) {
	if id != "" {
		_, err := f.c.do(ctx, request{method: http.MethodPut, path: "/v1/session/renew/" + id}, nil)
		if !hasStatus(err, http.StatusNotFound) {
			return id, err
		}
	}
	if len(s.Locks) == 0 {
		return "", nil
	}
	ttl, _ := time.ParseDuration(s.TTL)                                 // 0 if it has none
	shortest, _ := time.ParseDuration(server.DebugConfig.SessionTTLMin) // likewise
	standIn := struct {
		Name, Node, TTL, LockDelay, Behavior string
		Checks, NodeChecks                   []string
	}{
		Name: standInPrefix + s.ID, Node: server.Config.NodeName, TTL: max(cmp.Or(ttl, standInTTL), shortest).String(),
		LockDelay: s.LockDelay.String(), Behavior: s.Behavior, Checks: []string{}, NodeChecks: []string{},
	}
	var created struct{ ID string }
	err := f.c.send(ctx, http.MethodPut, "/v1/session/create", standIn, &created)
	return created.ID, err
}

// setHolders gives each key of holders to its session, and releases all other locks. It spares those of the sessions in spared.
func (f Fleet) setHolders(ctx context.Context, holders map[string]string, spared map[string]bool) error {
	var wrong []*migrateproto.Key
	listed := map[string]bool{}
	err := f.c.Keys(ctx, func(k *migrateproto.Key) error {
		holder, held := holders[string(k.Name)]
		if held {
			listed[string(k.Name)] = true
		}
		if k.Session != holder && !spared[k.Session] && k.Unsupported == "" {
			wrong = append(wrong, k)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for name := range holders {
		if !listed[name] {
			wrong = append(wrong, &migrateproto.Key{Name: []byte(name)})
		}
	}
	return inParallel(ctx, len(wrong), func(ctx context.Context, i int) error {
		k := wrong[i]
		done, err := f.setHolder(ctx, k, holders[string(k.Name)])
		if err == nil && !done {
			return transientError{fmt.Errorf("key %.80q cannot be locked in Consul yet, because it has a lock delay or has just changed", k.Name)}
		}
		return err
	})
}

// setHolder releases a key as it was listed, and gives it to a session unless that is empty. Consul writes the value with the
// lock, so the transaction first checks that no client has changed it.
func (f Fleet) setHolder(ctx context.Context, k *migrateproto.Key, holder string) (done bool, _ error) {
	if len(k.Value) > maxTxnValue {
		return f.setHolderOfLarge(ctx, k, holder)
	}
	name := string(k.Name)
	write := keyWrite{keyVersion{index: k.ModifyIndex}.check(name)}
	if k.Session != "" {
		write = append(write, kvOp{Verb: "unlock", Key: name, Value: k.Value, Flags: k.Flags, Session: k.Session})
	}
	if holder != "" {
		write = append(write, kvOp{Verb: "lock", Key: name, Value: k.Value, Flags: k.Flags, Session: holder})
	}
	refused, err := f.c.transactEach(ctx, []keyWrite{write})
	return len(refused) == 0, err
}

// setHolderOfLarge is setHolder for a value that fits no transaction.
func (f Fleet) setHolderOfLarge(ctx context.Context, k *migrateproto.Key, holder string) (done bool, _ error) {
	if k.Session != "" {
		if _, err := f.c.putKey(ctx, k, url.Values{"release": {k.Session}}); err != nil { // it is false if the session has just expired
			return false, err
		}
	}
	if holder == "" {
		return true, nil
	}
	done, err := f.c.putKey(ctx, k, url.Values{"acquire": {holder}})
	if e, ok := errors.AsType[*api.Error](err); ok && strings.Contains(e.Body, "invalid session") {
		return false, nil
	}
	return done, err
}
