// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Sentence explains the status and the failure tolerance.
func (v Verdict) Sentence() string {
	switch {
	case v.Status == Unavailable:
		return "A partition accepts no writes."
	case v.Status == NotObserved:
		return "Too few servers responded to know whether there is a leader."
	case v.FailureTolerance == 0:
		return "The cluster loses its quorum if one more voter fails."
	case v.FailureTolerance == 1:
		return "The cluster can lose 1 voter and keep its quorum."
	}
	return fmt.Sprintf("The cluster can lose %d voters and keep its quorum.", v.FailureTolerance)
}

// A Problem is one finding, or the same finding about several nodes.
type Problem struct {
	Kind     Kind     `json:"kind"`
	Severity Severity `json:"severity"`
	// Summary is a clause that starts with the nodes, if there are any. Detail names them if their details differ.
	Summary string `json:"summary"`
	Detail  string `json:"detail,omitempty"`
	Remedy  string `json:"remedy"`
}

// String returns the problem and its remedy.
func (p Problem) String() string {
	return Finding{Summary: p.Summary, Detail: p.Detail, Remedy: p.Remedy}.String()
}

// Problems returns the findings for display. Those that differ only in their node and their detail are merged.
func (v Verdict) Problems() []Problem {
	var alike [][]Finding
	for _, f := range v.Findings {
		i := slices.IndexFunc(alike, func(others []Finding) bool { return f.repeats(others) })
		if i < 0 {
			alike = append(alike, []Finding{f})
		} else {
			alike[i] = append(alike[i], f)
		}
	}
	problems := []Problem{}
	for _, findings := range alike {
		problems = append(problems, merge(findings))
	}
	return problems
}

// repeats reports whether f says of another node what the others say.
func (f Finding) repeats(others []Finding) bool {
	o := others[0]
	return f.Node != "" && o.Node != "" && f.Kind == o.Kind && f.Severity == o.Severity && f.Summary == o.Summary && f.Remedy == o.Remedy &&
		!slices.ContainsFunc(others, func(o Finding) bool { return o.Node == f.Node })
}

func merge(findings []Finding) Problem {
	first := findings[0]
	p := Problem{Kind: first.Kind, Severity: first.Severity, Summary: first.Summary, Detail: first.Detail, Remedy: first.Remedy}
	var nodes, details []string
	for _, f := range findings {
		nodes = append(nodes, f.Node)
		if f.Detail != "" {
			details = append(details, f.Node+": "+strings.TrimSuffix(f.Detail, "."))
		}
	}
	switch {
	case len(nodes) > 1:
		p.Summary = "nodes " + strings.Join(nodes, ", ") + ": " + p.Summary
	case first.Node != "":
		p.Summary = "node " + first.Node + ": " + p.Summary
	}
	if slices.ContainsFunc(findings, func(f Finding) bool { return f.Detail != first.Detail }) {
		p.Detail = strings.Join(details, "; ")
	}
	return p
}

// Tone is the severity of a Headline.
type Tone string

// The tones.
const (
	ToneOK   Tone = "ok"
	ToneWarn Tone = "warn"
	ToneBad  Tone = "bad"
)

// A Headline is a node's state as one word and as one sentence. Screen readers announce the sentence whenever it changes,
// so it has no constantly changing figures.
type Headline struct {
	Tone     Tone   `json:"tone"`
	Word     string `json:"word"`
	Sentence string `json:"sentence"`
}

// labels has the words for findings about a node's partitions and disks.
var labels = map[Kind]string{
	Quarantined: "quarantined", PartitionFailed: "failed", LogCorrupt: "log corrupt", NoLeader: "no leader",
	DiskFailed: "disk failing", DiskHung: "disk hangs", SideFull: "side disk nearly full", FailedOver: "failed over",
	SideUnhealthy: "side disk unhealthy", Joining: "joining", Lagging: "lagging", FailoverOff: "not armed",
}

// word labels a node whose most urgent finding is of this kind.
func (k Kind) word() string {
	if k == Other {
		return "attention"
	}
	return cmp.Or(labels[k], strings.ReplaceAll(string(k), "_", " "))
}

// needsDetail reports whether the summary of a finding of this kind is not sufficient.
func (k Kind) needsDetail() bool { return labels[k] == "" || k == PartitionFailed || k == FailoverOff }

// Headline presents the most urgent findings about a node. It ignores notices.
func (v Verdict) Headline(node string) Headline {
	findings := slices.DeleteFunc(v.Of(node), func(f Finding) bool { return f.Severity == Notice })
	if len(findings) == 0 {
		return Headline{ToneOK, "healthy", "Nothing needs attention."}
	}
	return headline(findings)
}

// OwnHeadline presents the most urgent findings that a node's own report shows, including most notices. It needs no other node.
func OwnHeadline(report *api.NodeStores, now time.Time) Headline {
	self := Node{Name: report.Node, Engine: Running, Report: report}
	if len(report.Stores) == 0 {
		self.Role = Client
	}
	v := Judge([]Node{self}, now)
	// A disk that is shared with other data may stay three quarters full for years. DiskFull follows in time.
	v.Findings = slices.DeleteFunc(v.Findings, func(f Finding) bool { return f.Kind == DiskFilling })
	switch {
	case len(v.Findings) > 0:
		return headline(v.Findings)
	case self.Role == Client:
		return Headline{ToneOK, "no stores", "This node has no stores."}
	}
	lead := ""
	switch leaders := slices.Compact(slices.Sorted(maps.Values(v.Leaders))); {
	case len(leaders) != 1:
	case leaders[0] == report.Node:
		lead = "This node is the leader. "
	default:
		lead = "The leader is " + leaders[0] + ". "
	}
	return Headline{ToneOK, "healthy", lead + "Every log writes to its data disk."}
}

func headline(findings []Finding) Headline {
	first := findings[0]
	h := Headline{Tone: ToneWarn, Word: first.Kind.word()}
	if first.Severity == Critical {
		h.Tone = ToneBad
	}
	var sentences []string
	for _, f := range findings {
		if f.Severity != first.Severity || labels[f.Kind] != labels[first.Kind] {
			continue
		}
		f.Node = ""
		if !f.Kind.needsDetail() {
			f.Detail = ""
		}
		text := f.String()
		initial, size := utf8.DecodeRuneInString(text)
		sentences = append(sentences, string(unicode.ToUpper(initial))+text[size:])
	}
	h.Sentence = strings.Join(sentences, " ")
	return h
}
