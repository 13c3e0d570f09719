// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package resolver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// flakyLeader fails its first proposal, and applies the others.
type flakyLeader struct {
	feature.Leader
	state  *kv.StateMachine
	failed bool
	apply  sync.Mutex // for a test that also applies commands
}

func (l *flakyLeader) Propose(_ context.Context, cmds ...kv.Command) error {
	if !l.failed {
		l.failed = true
		return errors.New("no majority")
	}
	l.apply.Lock()
	defer l.apply.Unlock()
	_, err := l.state.Apply(kv.AppendBatch(nil, cmds...))
	return err
}

// stateWith returns the state of a cluster with ACLs and tokens.
func stateWith(t *testing.T, tokens []api.ACLToken) *kv.StateMachine {
	t.Helper()
	cmds := []kv.Command{{Op: kv.OpLevel, Index: kv.LatestLevel()}, {Op: kv.OpSettings, Settings: map[string]*string{settings.ACL: new("true")}}}
	for i, token := range tokens {
		text, err := json.Marshal(token)
		if err != nil {
			t.Fatal(err)
		}
		cmd, err := kv.ChangeObjects(kv.ACL.Set(&kv.Object{Name: acl.TokenPrefix + strconv.Itoa(i), JSON: text}))
		if err != nil {
			t.Fatal(err)
		}
		cmds = append(cmds, cmd)
	}
	m := kv.New()
	if _, err := m.Apply(kv.AppendBatch(nil, cmds...)); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestAllExpiredTokensAreDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		tokens := []api.ACLToken{{}, {ExpirationTime: new(start.Add(time.Hour))}}
		for range 2000 {
			tokens = append(tokens, api.ACLToken{ExpirationTime: new(start.Add(time.Minute + time.Second))})
		}
		m := stateWith(t, tokens)
		go New(startingReplica{state: m}, Options{Logger: hclog.NewNullLogger()}).expire(t.Context(), &flakyLeader{state: m})
		for _, step := range []struct {
			until time.Duration
			want  int
		}{{time.Minute, 2002}, {time.Minute + 2*expireInterval, 2}, {time.Hour + expireInterval, 1}} {
			synctest.Sleep(step.until - time.Since(start))
			if got := len(m.Catalog().Objects(kv.ACL, acl.TokenPrefix)); got != step.want {
				t.Errorf("after %v: %d tokens, want %d", step.until, got, step.want)
			}
		}
	})
}

const day = 24 * time.Hour

// lasting returns a token with a lifetime, of which some time is left.
func lasting(accessor string, lifetime, left time.Duration) api.ACLToken {
	end := time.Now().Add(left)
	return api.ACLToken{AccessorID: accessor, SecretID: "secret", Description: "secret", CreateTime: end.Add(-lifetime), ExpirationTime: &end}
}

// reporting starts a leader, and returns a function that waits and returns its problem.
func reporting(t *testing.T, tokens ...api.ACLToken) func(wait time.Duration) api.Problem {
	m := stateWith(t, tokens)
	a := New(startingReplica{state: m, status: feature.Status{CaughtUp: true}}, Options{Logger: hclog.NewNullLogger()})
	go a.expire(t.Context(), &flakyLeader{state: m})
	return func(wait time.Duration) api.Problem {
		synctest.Sleep(wait)
		return *cmp.Or(a.TokensProblem(time.Now()), &api.Problem{})
	}
}

// The test fails if the tokens are scanned only after a change or an expiry.
func TestTokensAreReportedBeforeTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		login := lasting("login", 365*day, day)
		login.AuthMethod = "pods"
		after := reporting(t, login, api.ACLToken{AccessorID: "eternal"}, lasting("short", 7*day-time.Second, day),
			lasting("yearly", 365*day, 30*day+time.Hour), lasting("weekly", 7*day, 2*time.Hour))
		const weekly, yearly = "at 2000-01-01T02:00:00Z, the token weekly", "at 2000-01-31T01:00:00Z, the token yearly"
		for i, want := range []string{weekly, weekly + "; " + yearly, yearly} {
			p := after(50 * time.Minute)
			if p.Why != want || p.Failing || !health.KindOf(p.Kind).Advisory() {
				t.Errorf("step %d: the status has %+v, want a notice with %q", i, p, want)
			}
		}
	})
}

func TestReportedTokensAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tokens []api.ACLToken
		for i := range 2 * maxEndingTokens {
			tokens = append(tokens, lasting(strconv.Itoa(i), 365*day, 20*day))
		}
		p := reporting(t, append(tokens, lasting("urgent", 365*day, day))...)(2 * expireInterval)
		if p.Subjects == nil || len(p.Subjects.List) != maxEndingTokens || !strings.Contains(p.Why, "urgent") {
			t.Errorf("the status has %+v", p)
		}
	})
}
