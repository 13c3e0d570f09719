// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

var update = flag.Bool("update", false, "rewrite golden files")

// TestPages compares the live parts of the page in every state, and the surrounding frame once, with testdata/pages.
func TestPages(t *testing.T) {
	for i, f := range fixtures() {
		t.Run(f.name, func(t *testing.T) {
			p := render(f.state())
			var b bytes.Buffer
			fmt.Fprintf(&b, "%s\n%s | %s\n", p.Title, p.Tone, p.Sentence)
			for _, part := range liveParts {
				fmt.Fprintf(&b, "\n<!-- %s -->\n", part)
				if err := templates.ExecuteTemplate(&b, part, p); err != nil {
					t.Fatal(err)
				}
				b.WriteByte('\n')
			}
			golden(t, f.name, b.Bytes())
			page := whole(t, f)
			if i == 0 {
				golden(t, "frame", regexp.MustCompile(`\.[0-9a-f]{16}\.`).ReplaceAll(page, []byte(".HASH.")))
			}
			strict(t, page)
		})
	}
}

func whole(t *testing.T, f *fixture) []byte {
	t.Helper()
	var b bytes.Buffer
	p := render(f.state())
	if err := templates.ExecuteTemplate(&b, "page", frame{page: p, Boot: "boot", Icon: "icon-" + string(p.Tone) + ".svg"}); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func golden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", "pages", name+".html")
	if *update {
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("%s (-want +got), rewritten by -update:\n%s", path, diff)
	}
}

// inline matches content that the Content-Security-Policy would block, and values that were not escaped. The fixture
// "hostile" fails here if a store's path is wrapped in template.HTML.
var inline = regexp.MustCompile(`(?i)<style|<script>|<[^>]*\s(style|on[a-z]+)=|<img|javascript:|https?://`)

func strict(t *testing.T, page []byte) {
	t.Helper()
	if found := inline.FindAll(page, -1); found != nil {
		t.Errorf("the page holds %q", found)
	}
}

// TestJudge checks that the most severe finding determines the verdict.
func TestJudge(t *testing.T) {
	words := make(map[string]string)
	for _, f := range fixtures() {
		v := judge(&f.stores, noon)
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
	want := verdict{toneWarn, "attention", "The certificate node.crt expires soon: it ends tomorrow. Make a new one."}
	if got := judge(s, noon); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	s.Problems = append(s.Problems, api.Problem{What: "the disk is full", Why: "0 MB are free", Next: "Make room", Failing: true})
	want = verdict{toneBad, "attention", "The disk is full: 0 MB are free. Make room."}
	if got := judge(s, noon); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}
