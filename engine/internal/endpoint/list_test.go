// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/connstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// flushBytes is the size from which a list counts as long.
const flushBytes = 64 << 10

// streaming is a server without keys of its own. A test supplies the responses of its leader.
type streaming struct{ endpointtest.Memory }

func (*streaming) Keyspace(context.Context, string, string, contract.Consistency, time.Duration) (kv.Keyspace, contract.Meta, error) {
	return kv.Keyspace{}, contract.Meta{}, contract.ErrNotReady
}

// pieces is a backend that returns scripted lists.
type pieces struct {
	streaming
	lists []listScript // one per call; the last one is repeated
	calls atomic.Int32
}

type listScript struct {
	pieces []kv.Answer
	err    error // returned after the pieces
}

func (b *pieces) List(_ context.Context, _ string, _ kv.Query, _ contract.Consistency, piece func(kv.Answer, contract.Meta) error) error {
	s := b.lists[min(int(b.calls.Add(1)), len(b.lists))-1]
	for _, a := range s.pieces {
		if err := piece(a, contract.Meta{Index: 1, KnownLeader: true}); err != nil {
			return err
		}
	}
	return s.err
}

func listOf(t *testing.T, h http.Handler, target string) (*http.Response, []byte, error) {
	t.Helper()
	srv := httptest.NewServer(h)
	defer srv.Close()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, srv.URL+target, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept-Encoding", "identity") // gzip would hold back the beginning of the list
	res, err := srv.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = res.Body.Close() }()
	body, err := io.ReadAll(res.Body)
	return res, body, err
}

// TestListBytes checks that the response equals the output of encoding/json for the whole list, however the list is
// split into pieces and writes.
func TestListBytes(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	for _, sizes := range [][]int{{0}, {5, 0, 1}, {100, 48 << 10, 3, 2}, {flushBytes, 0, 512 << 10, 7}, {512 << 10, 200 << 10}} {
		var pairs []api.KVPair
		var keys []string
		var entries, names []kv.Answer
		for i, n := range sizes {
			e := kv.Entry{Key: fmt.Sprintf("a/%d<%s", i, strings.Repeat("k", n/8)), Flags: uint64(i), CreateIndex: 1, ModifyIndex: 1 << 40}
			for range n {
				e.Value = append(e.Value, byte(rng.Uint32()))
			}
			entries = append(entries, kv.Answer{Found: true, Index: 9, Entries: []kv.Entry{e}})
			names = append(names, kv.Answer{Found: true, Index: 9, Keys: []string{e.Key}})
			pairs = append(pairs, api.KVPair{Key: e.Key, Value: e.Value, Flags: e.Flags, CreateIndex: e.CreateIndex, ModifyIndex: e.ModifyIndex})
			keys = append(keys, e.Key)
		}
		for _, tc := range []struct {
			query  string
			pieces []kv.Answer
			want   any
		}{{"recurse", entries, pairs}, {"keys", names, keys}} {
			for _, pretty := range []bool{false, true} {
				target := "/v1/kv/a?" + tc.query
				want, err := json.Marshal(tc.want)
				if pretty && err == nil {
					target += "&pretty"
					want, err = json.MarshalIndent(tc.want, "", "    ")
					want = append(want, '\n')
				}
				if err != nil {
					t.Fatal(err)
				}
				res, got, err := listOf(t, endpointtest.Handler(&pieces{lists: []listScript{{pieces: tc.pieces}}}, wiring.Config{}), target)
				if err != nil || !bytes.Equal(got, want) {
					t.Errorf("%s of values of %d bytes: %v; %d bytes, want %d", target, sizes, err, len(got), len(want))
				}
				if i := res.Header.Get("X-Consul-Index"); i != "9" {
					t.Errorf("%s: index %s", target, i)
				}
			}
		}
	}
}

// TestListCutOff covers a list whose remainder becomes unavailable. If the client has received part of it, the
// connection is aborted. Otherwise the list is restarted.
func TestListCutOff(t *testing.T) {
	large := kv.Answer{Found: true, Index: 9, Entries: []kv.Entry{{Key: "a/1", Value: make([]byte, flushBytes)}}}
	small := kv.Answer{Found: true, Index: 9, Entries: []kv.Entry{{Key: "a/1", Value: []byte("old")}}}
	whole := kv.Answer{Found: true, Index: 10, Entries: []kv.Entry{{Key: "a/2", Value: []byte("new")}}}
	cut := fmt.Errorf("%w: the leader is gone", contract.ErrCutOff)

	_, body, err := listOf(t, endpointtest.Handler(&pieces{lists: []listScript{{[]kv.Answer{large}, cut}}}, wiring.Config{}), "/v1/kv/a?recurse")
	if err == nil || json.Valid(body) {
		t.Errorf("a truncated list of %d bytes looks complete: %v", len(body), err)
	}
	res, body, err := listOf(t, endpointtest.Handler(&pieces{lists: []listScript{{[]kv.Answer{small}, cut}, {[]kv.Answer{whole}, nil}}}, wiring.Config{}), "/v1/kv/a?recurse")
	var got []api.KVPair
	if err != nil || json.Unmarshal(body, &got) != nil || len(got) != 1 || got[0].Key != "a/2" || res.Header.Get("X-Consul-Index") != "10" {
		t.Errorf("restarted list: %v, %s, index %s", err, body, res.Header.Get("X-Consul-Index"))
	}
	res, body, err = listOf(t, endpointtest.Handler(&pieces{lists: []listScript{{[]kv.Answer{small}, cut}}}, wiring.Config{}), "/v1/kv/a?recurse")
	if err != nil || res.StatusCode != http.StatusInternalServerError || !strings.Contains(string(body), "the leader is gone") {
		t.Errorf("cut off on every attempt: %d %s, %v", res.StatusCode, body, err)
	}
}

// stuck is a client that does not read until read is closed.
type stuck struct {
	http.ResponseWriter
	read chan struct{} // closed by the test
}

func (s *stuck) Write(b []byte) (int, error) {
	<-s.read
	return s.ResponseWriter.Write(b)
}

// TestTooManyLists checks that a client with stalled lists is refused further long ones, but not short ones. Its stalled
// lists are complete once it reads again.
func TestTooManyLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answer := func(n int) listScript {
			return listScript{pieces: []kv.Answer{{Found: true, Index: 9, Entries: []kv.Entry{{Key: "a", Value: make([]byte, n)}}}}}
		}
		const maxLists = 3
		long, limits := answer(3<<20), admission.NewController(admission.Limits{Memory: 48 << 20}, time.Second, hclog.NewNullLogger()) // 12 MiB for clients
		h := endpointtest.Handler(&pieces{lists: append(slices.Repeat([]listScript{long}, maxLists+1), answer(10), long)}, wiring.Config{Admission: limits})
		serve := func(w http.ResponseWriter) {
			conn := &admission.Conn{Controller: limits, State: new(connstate.State)}
			conn.Admit(nil, nil)
			if refusal := conn.Excess(); refusal != nil {
				t.Error(refusal)
			}
			defer conn.Release()
			h.ServeHTTP(w, httptest.NewRequestWithContext(admission.WithConn(t.Context(), conn), http.MethodGet, "http://localhost/v1/kv/a?recurse", nil))
		}
		expect := func(what string, status int) []byte {
			t.Helper()
			w := httptest.NewRecorder()
			if serve(w); w.Code != status || json.Valid(w.Body.Bytes()) != (status == http.StatusOK) {
				t.Errorf("%s: got %d %.100s, want %d", what, w.Code, w.Body, status)
			}
			return w.Body.Bytes()
		}
		read := make(chan struct{})
		var wg sync.WaitGroup
		blocked := make([]*httptest.ResponseRecorder, maxLists)
		for i := range blocked {
			blocked[i] = httptest.NewRecorder()
			wg.Go(func() { serve(&stuck{blocked[i], read}) })
		}
		synctest.Wait()
		expect("one more long list", http.StatusTooManyRequests)
		expect("a concurrent short list", http.StatusOK)
		close(read)
		wg.Wait()
		want := expect("a long list after the others finished", http.StatusOK)
		for i, w := range blocked {
			if w.Code != http.StatusOK || !bytes.Equal(w.Body.Bytes(), want) {
				t.Fatalf("blocked list %d: got %d with %d bytes, want 200 with the whole list of %d bytes", i, w.Code, w.Body.Len(), len(want))
			}
		}
	})
}
