// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timeline

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

func (s *server) setObject(name string, object any) {
	text, _ := json.Marshal(object)
	s.must(kv.ChangeObjects(kv.ACL.Set(&kv.Object{Name: name, JSON: text})))
}

func TestOnlyTheNewestEventsKeepLargePolicies(t *testing.T) {
	s := newServer(t, "", nil)
	const versions = 60
	for i := range versions {
		s.setObject(acl.PolicyPrefix+"p", api.ACLPolicy{ID: "p", Name: fmt.Sprint("v", i), Rules: strings.Repeat("#", 120<<10)})
	}
	events, size := s.read(api.TimelineACL).Events, 0
	for _, e := range events {
		size += len(e.Restore)
	}
	last := events[len(events)-1].Restore
	if len(events) != versions || size > maxRestoreBytes || size < maxRestoreBytes/2 || !strings.Contains(last, fmt.Sprintf(`"v%d"`, versions-2)) {
		t.Errorf("%d events have %d bytes of commands, and the last is %.100q", len(events), size, last)
	}
}

func TestRestoreHasNoSecret(t *testing.T) {
	s := newServer(t, "", nil)
	s.cfg.HideSecrets = func(text string) string { return strings.ReplaceAll(text, "s3cret", acl.HiddenSecret) }
	for _, text := range []string{"s3cret", "other"} {
		s.setObject(acl.TokenPrefix+"t", api.ACLToken{SecretID: text})
		s.setObject(acl.MethodPrefix+"m", map[string]string{"Config": text})
		s.setObject(acl.RolePrefix+"r", api.ACLRole{ID: "r", Name: "r", Description: text})
	}
	for _, e := range s.read(api.TimelineACL).Events {
		restorable := e.Action == "acl.role.update"
		if restorable != (e.Restore != "") || restorable != (e.Detail != "") || strings.Contains(e.Restore, "s3cret") {
			t.Errorf("the event is %+v", e)
		}
	}
}

func TestRevivalIsOneEvent(t *testing.T) {
	s := newServer(t, "", nil)
	write := func(text string) kv.TxnOp {
		return kv.ACL.Set(&kv.Object{Name: acl.PolicyPrefix + "p", JSON: []byte(text)})
	}
	s.must(kv.ChangeObjects(write(`{"Name":"p"} `), write(`{"Name":"p"}`)))
	if events := s.read(api.TimelineACL).Events; len(events) != 1 || events[0].Action != "acl.policy.create" {
		t.Errorf("the events are %+v", events)
	}
}

// An event that 0.5.0 has stored lacks the command, and may arrive before or after the same event with it.
func TestStoredEventDoesNotEraseARestore(t *testing.T) {
	without := record{TimelineEvent: api.TimelineEvent{ID: "e", Kind: api.TimelineACL}}
	with := without
	with.Restore = "command"
	for _, order := range [][]record{{without, with}, {with, without}} {
		s := newSet()
		s.put(order[0])
		s.put(order[1])
		if s.byID["e"].Restore == "" {
			t.Errorf("the order %+v loses the command", order)
		}
	}
}
