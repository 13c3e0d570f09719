// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"context"
	"errors"
	"net"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet/raftnettest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

func sampleAppend(term uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		RPCHeader: raftnettest.Header("a"), Term: term, Leader: []byte("l"), PrevLogEntry: 300, PrevLogTerm: 4, LeaderCommitIndex: 299, //nolint:staticcheck // raft still sends and reads Leader
		Entries: []*raft.Log{
			{Index: 301, Term: 5, Type: raft.LogBarrier, Data: []byte("data"), Extensions: []byte("x"), AppendedAt: time.Unix(7, 8)},
			{Index: 302, Term: 5},
		},
	}
}

func sampleAppended() *raft.AppendEntriesResponse {
	return &raft.AppendEntriesResponse{RPCHeader: raftnettest.Header("b"), Term: 5, LastLog: 302, Success: true, NoRetryBackoff: true}
}

// The wire format is stable, and a field that a later raft version adds is not silently dropped.
func TestAppendsOnTheWire(t *testing.T) {
	req, resp := sampleAppend(5), sampleAppended()
	for _, whole := range []any{*req, req.RPCHeader, *req.Entries[0], *resp} {
		for field, v := range reflect.ValueOf(whole).Fields() {
			if v.IsZero() {
				t.Errorf("the sample has no %T.%s: is it sent?", whole, field.Name)
			}
		}
	}
	req.Entries = req.Entries[:1]
	if got, want := string(encodeAppend(nil, req)), "\x03\x01a\x01a\x05\x01l\xac\x02\x04\xab\x02"+"\xad\x02\x05\x04\x07\x08\x04data\x01x"; got != want {
		t.Errorf("the request is %q, want %q", got, want)
	}
	if got, want := string(encodeAppended(nil, raft.RPCResponse{Response: resp})), "\x03\x01b\x01b\x05\xae\x02\x03\x00"; got != want {
		t.Errorf("the response is %q, want %q", got, want)
	}
}

func FuzzAppend(f *testing.F) {
	f.Add(encodeAppend(nil, sampleAppend(5)))
	f.Add(encodeAppended(nil, raft.RPCResponse{Response: sampleAppended()}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if req, err := decodeAppend(b); err == nil {
			if again, err := decodeAppend(encodeAppend(nil, req)); err != nil || !cmp.Equal(req, again) {
				t.Errorf("%+v became %+v: %v", req, again, err)
			}
		}
		var resp, again raft.AppendEntriesResponse
		if decodeAppended(b, &resp) == nil {
			if err := decodeAppended(encodeAppended(nil, raft.RPCResponse{Response: &resp}), &again); err != nil || !cmp.Equal(resp, again) {
				t.Errorf("%+v became %+v: %v", resp, again, err)
			}
		}
	})
}

// appendee is a voter that sends itself appends.
type appendee struct {
	*voter
	dials   int
	refusal error // returned by every dial, if set
	damages bool  // the connection flips a bit in each write
}

type damaging struct{ net.Conn }

func (d damaging) Write(p []byte) (int, error) {
	sent := append([]byte(nil), p...)
	sent[len(p)/2] ^= 1
	return d.Conn.Write(sent)
}

func withAppendee(t *testing.T, story func(*testing.T, *appendee)) {
	synctest.Test(t, func(t *testing.T) {
		a := &appendee{voter: newVoter()}
		defer a.close()
		a.dial = func(context.Context, peernet.Peer, peernet.Kind) (net.Conn, error) {
			if a.dials++; a.refusal != nil {
				return nil, a.refusal
			}
			near, far := net.Pipe()
			go func() { _ = a.ServeAppends(far) }()
			if a.damages {
				return damaging{near}, nil
			}
			return near, nil
		}
		story(t, a)
	})
}

// begin sends an append. It returns the request as raft's main loop receives it, and a channel for the response.
func (a *appendee) begin(term uint64) (*raft.RPC, <-chan raft.RPCResponse) {
	out := make(chan raft.RPCResponse, 1)
	go func() {
		resp := &raft.AppendEntriesResponse{}
		out <- raft.RPCResponse{Response: resp, Error: a.AppendEntries("b", "b", sampleAppend(term), resp)}
	}()
	rpc, _ := a.next()
	return rpc, out
}

// arrives checks that an append and its response arrive intact, and that the total number of dials is as given.
func (a *appendee) arrives(t *testing.T, dials int) {
	t.Helper()
	rpc, answer := a.begin(5)
	if rpc == nil {
		t.Fatal("raft received no append:", <-answer)
	}
	rpc.Respond(sampleAppended(), nil)
	if diff := cmp.Diff(sampleAppend(5), rpc.Command) + cmp.Diff(raft.RPCResponse{Response: sampleAppended()}, <-answer); diff != "" || a.dials != dials {
		t.Errorf("%d dials, want %d\n%s", a.dials, dials, diff)
	}
}

func TestAppendsShareAConnection(t *testing.T) {
	withAppendee(t, func(t *testing.T, a *appendee) {
		a.arrives(t, 1)
		a.arrives(t, 1)
		rpc, answer := a.begin(5)
		rpc.Respond(nil, raft.ErrUnsupportedProtocol)
		if err := (<-answer).Error; err == nil || err.Error() != raft.ErrUnsupportedProtocol.Error() {
			t.Errorf("the follower's refusal arrives as %v", err)
		}
	})
}

func TestAppendsForAStartingServer(t *testing.T) {
	withAppendee(t, func(t *testing.T, a *appendee) {
		a.refusal = peernet.ErrRejected
		a.arrives(t, 1)
		a.refusal = nil
		a.arrives(t, 2)
	})
}

// A response that arrives after the leader's timeout is never mistaken for the response to the next append.
func TestAppendAnsweredLate(t *testing.T) {
	withAppendee(t, func(t *testing.T, a *appendee) {
		rpc, answer := a.begin(5)
		if err, ok := errors.AsType[net.Error]((<-answer).Error); !ok || !err.Timeout() {
			t.Fatalf("without a response: got %v, want a timeout", err)
		}
		rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
		a.arrives(t, 2)
	})
}

func TestAppendDamagedOnItsWay(t *testing.T) {
	withAppendee(t, func(t *testing.T, a *appendee) {
		a.damages = true
		if rpc, answer := a.begin(5); rpc != nil || (<-answer).Error == nil {
			t.Fatalf("raft gets %+v", rpc)
		}
		a.damages = false
		a.arrives(t, 2)
	})
}

// An append of a newer term updates the known leader immediately, and the old leader's heartbeats are held back while
// raft processes it.
func TestAppendOfANewerTerm(t *testing.T) {
	withAppendee(t, func(t *testing.T, a *appendee) {
		a.begin(6)
		if got := a.Leader().Term; got != 6 {
			t.Errorf("leader's term = %d, want 6", got)
		}
		a.heartbeat("a", 5)
		if loop, past := a.next(); loop != nil || past != nil {
			t.Errorf("raft gets a heartbeat meanwhile: %v, %v", loop, past)
		}
	})
}
