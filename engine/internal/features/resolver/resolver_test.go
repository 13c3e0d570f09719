// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package resolver

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

type startingReplica struct {
	feature.Replica
	state  *kv.StateMachine
	status feature.Status
}

func (r startingReplica) State() *kv.StateMachine { return r.state }
func (r startingReplica) Status() feature.Status  { return r.status }

func TestAccessOfLateNode(t *testing.T) {
	off, allow, deny := accessMode{allows: true}, accessMode{on: true, allows: true}, accessMode{on: true}
	for name, tc := range map[string]struct {
		enabled                    string // in the state machine
		cached                     accessMode
		reported                   *accessMode
		changes, enables, caughtUp bool
		want                       accessMode
		usable                     bool
	}{
		"never enabled":             {enabled: "false", cached: off, want: off, usable: true},
		"snapshot is current":       {enabled: "true", cached: allow, want: allow, usable: true},
		"cache is newer":            {enabled: "true", cached: deny, want: deny},
		"enabled only in the cache": {enabled: "false", cached: allow, want: deny},
		"enabled only in the log":   {enabled: "false", cached: off, changes: true, enables: true, want: deny},
		"token changed in the log":  {enabled: "true", cached: allow, changes: true, want: deny},
		"query changed in the log":  {enabled: "false", cached: off, changes: true},
		"enabled at the leader":     {enabled: "false", cached: off, reported: &deny, want: deny},
		"caught up":                 {enabled: "true", cached: deny, reported: &deny, changes: true, caughtUp: true, want: allow, usable: true},
		"disabled later":            {enabled: "false", cached: deny, reported: &deny, enables: true, caughtUp: true, want: off, usable: true},
	} {
		p := startingReplica{state: kv.New(), status: feature.Status{CaughtUp: tc.caughtUp, Pending: kv.Effect{ChangesACLs: tc.changes, EnablesACLs: tc.enables}}}
		_, err := p.state.Apply(kv.AppendBatch(nil, kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()},
			kv.Command{Op: kv.OpSettings, Settings: map[string]*string{settings.ACL: &tc.enabled}}))
		if err != nil {
			t.Fatal(err)
		}
		a := &Resolver{replica: p, cached: tc.cached}
		a.reported.Store(tc.reported)
		if got, usable := a.mode(); got != tc.want || usable != tc.usable {
			t.Errorf("%s: got %+v, usable %t; want %+v, %t", name, got, usable, tc.want, tc.usable)
		}
	}
}
