// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A fixedStatus is a leader that responds to every call with this status.
type fixedStatus int

func (s fixedStatus) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.WriteHeader(int(s))
	_, err := w.WriteString("{}")
	return w.Result(), err
}

func TestFollowerChecksARestoreOnlyForAnOlderLeader(t *testing.T) {
	state := kv.New()
	now := time.Unix(1<<30, 0)
	for _, cmd := range []kv.Command{
		{Op: kv.OpLevel, Index: kv.LatestLevel()},
		kv.SetHistory(kv.HistoryPolicy{MaxBytes: 1 << 20, Room: math.MaxInt64}, now, time.Time{}),
		{Op: kv.OpPut, Key: "k", Value: make([]byte, 2000)},
		{Op: kv.OpDelete, Key: "k"},
	} {
		now = now.Add(time.Minute)
		entry := state.AppendHeader(nil)
		kv.StampBatch(entry, now)
		if _, err := state.Apply(kv.AppendCommand(entry, &cmd)); err != nil {
			t.Fatal(err)
		}
	}
	restore := kv.RestoreKeys(kv.RestorePoint{Keys: kv.KeySpan{Key: "k"}, At: now.Add(-time.Second)}, state.Index())
	for status, want := range map[fixedStatus]error{
		http.StatusOK:                 nil,
		http.StatusNotFound:           admission.ErrQuota,
		http.StatusMisdirectedRequest: admission.ErrQuota,
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &Replica{opts: Options{RetryWindow: time.Minute}, rpc: &leaderRPC{client: &http.Transport{}}}
			r.rpc.client.RegisterProtocol("http", status)
			r.claims.init(admission.NewQuota(1000, hclog.NewNullLogger()).Add(state, nil))
			r.leaderInfo.latest.Store(&LeaderInfo{ID: "b", Addr: "b:8300"})
			if err := r.checkForOlderLeader(t.Context(), restore); !errors.Is(err, want) {
				t.Errorf("after status %d: got %v, want %v", status, err, want)
			}
		})
	}
}
