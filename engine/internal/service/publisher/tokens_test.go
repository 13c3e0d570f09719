// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

func writeACL(t *testing.T, p *Publisher, op kv.TxnOp) {
	t.Helper()
	cmd, err := kv.ChangeObjects(op)
	if err != nil {
		t.Fatal(err)
	}
	_, err = p.cfg.Replica.State().Apply(kv.AppendBatch(nil, kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()}, cmd))
	if err != nil {
		t.Fatal(err)
	}
}

// setToken creates a token that links to a policy of its own name.
func setToken(name string) kv.TxnOp {
	links := fmt.Appendf(nil, `{"Policies": [{"ID": %q}]}`, name)
	return kv.ACL.Set(&kv.Object{Name: acl.TokenPrefix + name, Alias: acl.HashSecret(name), JSON: links})
}

func updateAfter(t *testing.T, s *session, requests ...viewproto.Request) *viewproto.Update {
	t.Helper()
	s.mu.pending = requests
	u, err := s.update(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// The test fails if followTokens wakes every session.
func TestOnlyOwnTokensWakeASession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPublisher()
		writeACL(t, p, setToken("own"))
		s := newSession(p, nil)
		p.join(s)
		defer p.leave(s)
		woken := func() bool {
			time.Sleep(3 * aclRest)
			select {
			case <-s.wake:
				return true
			default:
				return false
			}
		}
		updateAfter(t, s, subscribeTo("web", 1, "own"))
		writeACL(t, p, setToken("first")) // the first round after a subscription announces its topic
		woken()
		for i, step := range []struct {
			op    kv.TxnOp
			wakes bool
			ended []uint64
		}{
			{op: setToken("other")},
			{op: kv.ACL.Set(&kv.Object{Name: acl.PolicyPrefix + "other", JSON: []byte("{}")})},
			{op: kv.ACL.Delete(acl.TokenPrefix + "other")},
			{op: kv.ACL.Set(&kv.Object{Name: acl.PolicyPrefix + "own", JSON: []byte("{}")}), wakes: true},
			{op: setToken("other")},
			{op: kv.ACL.Delete(acl.TokenPrefix + "own"), wakes: true, ended: []uint64{1}},
		} {
			writeACL(t, p, step.op)
			wakes := woken()
			ended := updateAfter(t, s).Ended
			if wakes != step.wakes || !slices.Equal(ended, step.ended) {
				t.Errorf("step %d: woken: %t, ended: %v; want %t and %v", i, wakes, ended, step.wakes, step.ended)
			}
		}
	})
}

func TestSessionForgetsUnusedTokens(t *testing.T) {
	p := newPublisher()
	s := newSession(p, nil)
	for id := uint64(1); id < 4*spareTokens; id++ {
		writeACL(t, p, setToken(fmt.Sprint(id)))
		updateAfter(t, s, subscribeTo("web", id, fmt.Sprint(id)))
		updateAfter(t, s, viewproto.Request{Op: viewproto.Unsubscribe, ID: id})
	}
	if n := len(s.tokens.all()); n > 2*spareTokens {
		t.Errorf("a session without subscriptions holds %d tokens", n)
	}
}
