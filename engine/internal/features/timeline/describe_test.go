// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timeline

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
)

func TestEventsLackTheHashOfTheInitialToken(t *testing.T) {
	s, hash := newServer(t, "", nil), acl.HashSecret("s3cret")
	s.setObject("initial-management/"+hash, struct{}{})
	s.drain()
	s.mu.Lock()
	for _, r := range s.mu.set.of(api.TimelineACL) {
		if strings.Contains(r.Subject+r.Summary, hash) {
			t.Errorf("the stored event is %+v", r.TimelineEvent)
		}
	}
	s.mu.set.put(record{TimelineEvent: api.TimelineEvent{ // as 0.5.0 has stored it
		ID: "old", At: time.Now(), Kind: api.TimelineACL, Action: "acl.initial-management.create",
		Subject: hash, Summary: "the initial-management " + hash + " was created",
	}})
	s.mu.Unlock()

	if events := s.read(api.TimelineACL).Events; len(events) != 2 || strings.Contains(fmt.Sprint(events), hash) {
		t.Errorf("the events are %+v", events)
	}
	guess := api.TimelineQuery{Kinds: []api.TimelineKind{api.TimelineACL}, Subject: hash[:1]}
	if events := s.Read(t.Context(), guess, func(*api.TimelineEvent) bool { return true }).Events; len(events) > 0 {
		t.Errorf("the start of the hash selects %+v", events)
	}
}
