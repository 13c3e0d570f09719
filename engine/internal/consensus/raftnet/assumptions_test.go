// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet/raftnettest"
)

// reviewedVersions are the versions for which README.md holds.
var reviewedVersions = []string{
	"github.com/hashicorp/raft v1.7.3",
	"github.com/hashicorp/raft-wal v0.4.1",
}

func readText(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// A replace directive also fails this test, because it names the module a second time.
func TestReviewedVersions(t *testing.T) {
	got := regexp.MustCompile(`github\.com/hashicorp/raft(-wal)?\s+\S+`).FindAllString(readText(t, "../../../../go.mod"), -1)
	if !slices.Equal(got, reviewedVersions) {
		t.Errorf("go.mod has %q, but the reviewed versions are %q. Follow \"Upgrade raft or raft-wal\" in this package's README.md", got, reviewedVersions)
	}
}

// Every file that doc.go names, and every test of package upstream, has a row in README.md.
func TestAssumptionsAreListed(t *testing.T) {
	names := regexp.MustCompile(`\w+\.go\b`).FindAllString(readText(t, "doc.go"), -1)
	files, err := filepath.Glob("upstream/*_test.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("no tests in upstream: %v", err)
	}
	for _, file := range files {
		for _, match := range regexp.MustCompile(`func (Test\w+)`).FindAllStringSubmatch(readText(t, file), -1) {
			names = append(names, "upstream."+match[1])
		}
	}
	readme := readText(t, "README.md")
	for _, name := range names {
		if !strings.Contains(readme, "`"+name+"`") {
			t.Errorf("README.md has no row for %s", name)
		}
	}
}

// Raft sees the same ID for all candidates with longer logs. The test fails with a raft that records votes by ID.
// After a restart, b cannot know who had the stored address, and repeats its vote for none.
func TestOneVoteAmongLongerLogs(t *testing.T) {
	candidates := []string{"a", "c", "d", "unknown"}
	for _, first := range candidates {
		synctest.Test(t, func(t *testing.T) {
			_, others, votes := newElector(t, time.Hour)
			if !grants(others, first, 2, 5) {
				t.Fatalf("b refused %s", first)
			}
			_, restarted, _ := restartElector(t, time.Hour, votes.durable())
			for when, peers := range map[string]*raft.NetworkTransport{"before": others, "after": restarted} {
				for _, next := range candidates {
					if got := grants(peers, next, 2, 5); got != (next == first && when == "before") {
						t.Errorf("b voted for %s, and %s a restart its response to %s in the same term is %v", first, when, next, got)
					}
				}
			}
		})
	}
}

// The test fails with a raft that renames a key of its statistics, or that campaigns with the end of an older log.
func TestLastEntryIsWhatRaftClaims(t *testing.T) {
	for withSnapshot, want := range map[bool]position{false: {Term: 2, Index: 3}, true: {Term: 4, Index: 7}} {
		synctest.Test(t, func(t *testing.T) {
			b, others, _ := newElector(t, time.Second)
			if err := others.AppendEntries("b", "b", twoEntries(), new(raft.AppendEntriesResponse)); err != nil {
				t.Fatal(err)
			}
			if withSnapshot {
				state := []byte{0x90} // an empty list in MessagePack
				req := &raft.InstallSnapshotRequest{
					RPCHeader: raftnettest.Header("a"), SnapshotVersion: raft.SnapshotVersionMax, Term: 4, LastLogTerm: 4, LastLogIndex: 7, Size: 1,
					Configuration: raft.EncodeConfiguration(raft.Configuration{Servers: b.raft.Servers()}), ConfigurationIndex: 1,
				}
				if err := others.InstallSnapshot("b", "b", req, new(raft.InstallSnapshotResponse), bytes.NewReader(state)); err != nil {
					t.Fatal(err)
				}
			}
			rpc := <-others.Consumer()
			claimed := candidateOf(rpc.Command.(*raft.RequestPreVoteRequest)).last
			if claimed != want || b.raft.lastEntry() != want || b.raft.LastPosition() != want {
				t.Errorf("raft claims %v, lastEntry is %v and LastPosition is %v, want %v", claimed, b.raft.lastEntry(), b.raft.LastPosition(), want)
			}
		})
	}
}
