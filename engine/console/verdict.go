// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// tone is a severity. A page conveys it by colour, shape and text.
type tone string

const (
	toneOK   tone = "ok"
	toneWarn tone = "warn"
	toneBad  tone = "bad"
)

// verdict is a node's state as one word and as one sentence. Screen readers announce the sentence whenever it changes,
// so it must not contain constantly changing figures.
type verdict struct {
	Tone     tone   `json:"tone"`
	Word     string `json:"word"`
	Sentence string `json:"sentence"`
}

// words holds the labels for findings about the node's partitions and disks. For these findings, the summary is
// sufficient.
var words = map[health.Kind]string{
	health.Quarantined: "quarantined", health.PartitionFailed: "failed", health.LogCorrupt: "log corrupt", health.NoLeader: "no leader",
	health.DiskFailed: "disk failing", health.DiskHung: "disk hangs", health.SideFull: "side disk nearly full", health.FailedOver: "failed over",
	health.SideUnhealthy: "side disk unhealthy", health.Joining: "joining", health.Lagging: "lagging", health.FailoverOff: "not armed",
}

// judge presents the most urgent findings of the health verdict on one node.
func judge(s *api.NodeStores, now time.Time) verdict {
	self := health.Node{Name: s.Node, Engine: health.Running, Report: s}
	if len(s.Stores) == 0 {
		self.Role = health.Client
	}
	result := health.Judge([]health.Node{self}, now)
	if len(result.Findings) == 0 {
		return healthy(s, result.Leaders)
	}
	first := result.Findings[0]
	v := verdict{Tone: toneWarn, Word: cmp.Or(words[first.Kind], "attention")}
	if first.Severity == health.Critical {
		v.Tone = toneBad
	}
	var sentences []string
	for _, f := range result.Findings {
		if f.Severity != first.Severity || words[f.Kind] != words[first.Kind] {
			continue
		}
		f.Node = ""
		if words[f.Kind] != "" && f.Kind != health.PartitionFailed && f.Kind != health.FailoverOff {
			f.Detail = "" // the detail contains changing figures
		}
		initial, size := utf8.DecodeRuneInString(f.String())
		sentences = append(sentences, string(unicode.ToUpper(initial))+f.String()[size:])
	}
	v.Sentence = strings.Join(sentences, " ")
	return v
}

func healthy(s *api.NodeStores, leaders map[string]string) verdict {
	if len(s.Stores) == 0 {
		return verdict{toneOK, "no stores", "This node has no stores."}
	}
	lead := ""
	if names := slices.Compact(slices.Sorted(maps.Values(leaders))); len(names) == 1 {
		if lead = "The leader is " + names[0] + ". "; names[0] == s.Node {
			lead = "This node is the leader. "
		}
	}
	return verdict{toneOK, "healthy", lead + "Every log writes to its data disk."}
}

// modeDisabled is the value of api.Failover.Mode if failover is disabled.
const modeDisabled = "disabled"

// failsOver reports whether a log can fail over or has done so.
func failsOver(f *api.Failover) bool {
	return f.Mode != modeDisabled && (f.SwitchCount > 0 || f.PrimaryDurationNS > 0 || f.SecondaryDurationNS > 0 || f.Verdict().Side != "")
}
