// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// aheadOfLeader is a follower that applies changes before its leader. Reads go to the leader, and waits are local.
type aheadOfLeader struct {
	wiring.Server

	local *endpointtest.Memory
}

func (f aheadOfLeader) Changed(ctx context.Context, partition string, q kv.Query, after uint64) (uint64, error) {
	return f.local.Changed(ctx, partition, q, after)
}

func (f aheadOfLeader) Keyspace(context.Context, string, string, contract.Consistency, time.Duration) (kv.Keyspace, contract.Meta, error) {
	return kv.Keyspace{}, contract.Meta{}, contract.ErrNotReady // its lists come from the leader too
}

// Without the rechecks of blocking.Query, the query returns only when its wait time has passed.
func TestBlockingQueryOnFollowerAheadOfLeader(t *testing.T) {
	for _, query := range []string{"raw", "raw&consistent", "recurse"} {
		synctest.Test(t, func(t *testing.T) {
			leader, follower := endpointtest.NewMemory(), endpointtest.NewMemory()
			put := func(m *endpointtest.Memory, value string) kv.Result {
				r, err := m.Apply(t.Context(), "default", kv.Command{Op: kv.OpPut, Key: "k", Value: []byte(value)})
				if err != nil {
					t.Fatal(err)
				}
				return r
			}
			put(leader, "old")
			index := put(follower, "old").Index
			h := endpointtest.Handler(aheadOfLeader{leader, follower}, wiring.Config{})
			w, done := httptest.NewRecorder(), make(chan struct{})
			go func() {
				defer close(done)
				h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, fmt.Sprintf("http://localhost/v1/kv/k?%s&index=%d", query, index), nil))
			}()
			synctest.Wait()
			put(follower, "new")
			time.Sleep(time.Second)
			put(leader, "new")
			applied := time.Now()
			<-done
			if body := w.Body.String(); time.Since(applied) > time.Second || body != "new" && !strings.Contains(body, `"Value":"bmV3"`) {
				t.Errorf("?%s: %q, %v after the leader applied the change", query, body, time.Since(applied))
			}
		})
	}
}
