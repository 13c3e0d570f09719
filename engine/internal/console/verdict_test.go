// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// TestJudge checks that the most severe finding determines the verdict.
func TestJudge(t *testing.T) {
	words := make(map[string]string)
	for _, f := range fixtures() {
		v := health.OwnHeadline(&f.stores, noon)
		words[f.name] = string(v.Tone) + " " + v.Word
		if strings.ContainsAny(v.Sentence, "{}%") {
			t.Errorf("%s: the sentence is %q", f.name, v.Sentence)
		}
	}
	want := map[string]string{
		"healthy-follower": "ok healthy", "healthy-leader": "ok healthy", "backed-up": "ok healthy", "not-backed-up": "warn attention", "disabled": "ok healthy", "no-stores": "ok no stores", "hostile": "warn not armed",
		"failed-over": "warn failed over", "two-stores": "warn failed over", "side-unhealthy": "warn side disk unhealthy", "not-armed": "warn not armed",
		"side-nearly-full": "bad side disk nearly full", "disk-hangs": "bad disk hangs", "no-leader": "bad no leader", "joining": "bad no leader",
		"failed": "bad failed", "log-corrupt": "bad log corrupt",
	}
	if diff := cmp.Diff(want, words); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

// TestJudgeProblems checks that the problems that a node reports determine the verdict, with failing ones first.
func TestJudgeProblems(t *testing.T) {
	s := &api.NodeStores{Problems: []api.Problem{{What: "the certificate node.crt expires soon", Why: "it ends tomorrow", Next: "Make a new one"}}}
	want := health.Headline{Tone: health.ToneWarn, Word: "attention", Sentence: "The certificate node.crt expires soon: it ends tomorrow. Make a new one."}
	if got := health.OwnHeadline(s, noon); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	s.Problems = append(s.Problems, api.Problem{What: "the disk is full", Why: "0 MB are free", Next: "Make room", Failing: true})
	want = health.Headline{Tone: health.ToneBad, Word: "attention", Sentence: "The disk is full: 0 MB are free. Make room."}
	if got := health.OwnHeadline(s, noon); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// The machine of a test, like a laptop, may have little free space.
func TestFillingDiskLeavesTheHeadline(t *testing.T) {
	for _, f := range fixtures() {
		want := health.OwnHeadline(&f.stores, noon)
		for i := range f.stores.Stores {
			f.stores.Stores[i].FreeBytes = f.stores.Stores[i].SizeBytes / 5
		}
		if got := health.OwnHeadline(&f.stores, noon); got != want {
			t.Errorf("%s: got %+v, want %+v", f.name, got, want)
		}
	}
}
