// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package move

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

func holding(id, ttl string, delay time.Duration, keys ...string) migrateproto.Session {
	s := migrateproto.Session{Session: api.Session{ID: id, TTL: ttl, LockDelay: delay}}
	for _, key := range keys {
		s.Locks = append(s.Locks, []byte(key))
	}
	return s
}

func TestLockDelays(t *testing.T) {
	t.Parallel()
	type pass = []migrateproto.Session
	const s = time.Second
	first, second := holding("1", "", 10*s, "k"), holding("2", "", 10*s, "k")
	for _, tc := range []struct {
		name   string
		passes []pass // four seconds apart
		freed  string
		want   string
	}{
		{name: "held", passes: []pass{{first}, {first}}},
		{name: "lost", passes: []pass{{first}, {}}, want: "k=10s "},
		{name: "lost earlier", passes: []pass{{first}, {}, {}}, want: "k=6s "},
		{name: "lost long ago", passes: []pass{{first}, {}, {}, {}, {}}},
		{name: "released", passes: []pass{{first}, {holding("1", "", 10*s)}}},
		{name: "acquired again", passes: []pass{{first}, {}, {second}}},
		{name: "freed before the first pass", passes: []pass{{first}, {first}}, freed: "old", want: "old=6s "},
		{name: "freed, without a session to tell the delay", passes: []pass{{}}, freed: "old", want: "old=15s "},
		{name: "freed, and watched for long enough", passes: []pass{{first}, {first}, {first}, {first}}, freed: "old"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			var w lockWatch
			now := time.Unix(0, 0)
			for _, sessions := range tc.passes {
				now = now.Add(4 * s)
				w.observe(now, sessions)
			}
			var freed [][]byte
			if tc.freed != "" {
				freed = append(freed, []byte(tc.freed))
			}
			got := ""
			for _, delay := range w.delays(now, freed) {
				got += fmt.Sprintf("%s=%v ", delay.Key, delay.For)
			}
			if got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

func TestADelayCreatesNoKey(t *testing.T) {
	t.Parallel()
	delays := []migrateproto.Delay{{Key: []byte("there"), For: time.Second}, {Key: []byte("gone"), For: time.Second}}
	got := withDelays(nil, delays, func(key []byte) bool { return string(key) == "there" })
	if len(got) != 2 || got[0].Behavior != "release" || got[1].Behavior != "delete" || !got[0].Lost || got[0].ID == got[1].ID {
		t.Errorf("got %+v", got)
	}
	copied := withDelays(nil, delays, func([]byte) bool { return true })
	if copied[0].ID != got[0].ID || copied[1].ID == got[1].ID {
		t.Errorf("a key that now exists keeps the session that deletes it, or the other one has a new session: %+v", copied)
	}
}

func TestOutlasted(t *testing.T) {
	t.Parallel()
	standIn := holding("stand-in", "1s", 0)
	standIn.Name = "holdfast stand-in for 1"
	sessions := []migrateproto.Session{holding("endless", "", 0), holding("vault", "15s", 0), holding("short", "10s", 0), standIn}
	for pause, want := range map[time.Duration]string{5 * time.Second: "", 5001 * time.Millisecond: "short", time.Hour: "short"} {
		got := ""
		if s := outlasted(sessions, pause); s != nil {
			got = s.ID
		}
		if got != want {
			t.Errorf("a pause of %v outlasts %q, want %q", pause, got, want)
		}
	}
}
