// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package options

import (
	"reflect"
	"strings"
	"testing"
)

func TestLogStoreDefaults(t *testing.T) {
	if refused := (RaftLogStore{}).WithDefaults().Validate(); refused != nil {
		t.Errorf("the defaults are refused: %v", refused)
	}
	set := RaftLogStore{Backend: "boltdb", Verification: Verification{Enabled: true, Interval: "5m"}, WAL: WAL{SegmentSizeMB: MaxSegmentSizeMB}}
	if got := set.WithDefaults(); got != set {
		t.Errorf("%+v became %+v", set, got)
	}
}

func TestLogStoreRefusals(t *testing.T) {
	for _, tc := range []struct {
		field, value string
		edit         func(*RaftLogStore)
	}{
		{"raft_logstore.backend", "bolt", func(l *RaftLogStore) { l.Backend = "bolt" }},
		{"raft_logstore.verification.interval", "60", func(l *RaftLogStore) { l.Verification.Interval = "60" }},
		{"raft_logstore.verification.interval", "-1s", func(l *RaftLogStore) { l.Verification.Interval = "-1s" }},
		{"raft_logstore.wal.segment_size_mb", "-1", func(l *RaftLogStore) { l.WAL.SegmentSizeMB = -1 }},
		{"raft_logstore.wal.segment_size_mb", "1025", func(l *RaftLogStore) { l.WAL.SegmentSizeMB = 1025 }},
	} {
		l := RaftLogStore{}.WithDefaults()
		tc.edit(&l)
		if refused := l.Validate(); refused == nil || refused.Field != tc.field || refused.Value != tc.value {
			t.Errorf("got %v, want an error for %s = %q", refused, tc.field, tc.value)
		}
	}
}

func TestCheckFailover(t *testing.T) {
	for _, tc := range []struct {
		mode     string
		stores   int
		sideDisk bool
		why      string // prefix of the expected Error.Why; empty if valid
	}{
		{Disabled, 1, false, ""},
		{Disabled, 2, true, ""},
		{SideDisk, 1, true, ""},
		{SideDisk, 1, false, "no side disk is configured"},
		{SideDisk, 2, true, "the node has 2 stores"},
		{AmongStores, 2, false, ""},
		{AmongStores, 1, true, "the node has only one store"},
		{"on", 1, true, "not known"},
	} {
		refused := CheckFailover(tc.mode, tc.stores, tc.sideDisk)
		if tc.why == "" && refused != nil || tc.why != "" && (refused == nil || !strings.HasPrefix(refused.Why, tc.why)) {
			t.Errorf("%+v: %v", tc, refused)
		}
	}
}

// TestOneName checks that every field has the same name in JSON and Terraform. Otherwise its value would be lost
// between the two.
func TestOneName(t *testing.T) {
	var check func(path string, s reflect.Type)
	check = func(path string, s reflect.Type) {
		for f := range s.Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if name == "" || f.Tag.Get("tfsdk") != name {
				t.Errorf("%s.%s: json %q, tfsdk %q", path, f.Name, name, f.Tag.Get("tfsdk"))
			}
			if f.Type.Kind() == reflect.Struct {
				check(path+"."+f.Name, f.Type)
			}
		}
	}
	check("RaftLogStore", reflect.TypeFor[RaftLogStore]())
}
