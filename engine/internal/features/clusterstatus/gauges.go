// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clusterstatus

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

const (
	// gaugesReuse is how long the gauges are served before the status is collected again.
	gaugesReuse = 5 * time.Second
	// keepZero is how long the gauge of a finding that has ended stays at 0. A StatsD server repeats the last value that it got.
	keepZero = 10 * time.Minute
	// maxTexts limits the findings whose texts are exported.
	maxTexts = 50
)

// A View is the status as one node sees it.
type View struct {
	Node    string
	Verdict health.Verdict
	// OfServer is false for a client node, which does not judge whether the cluster is available.
	OfServer bool
}

// View returns the status that a caller without a token gets from this server.
func (s *Surveyor) View() View {
	c, _ := s.Cluster(context.Background()) // only the context can make it fail
	return View{Node: c.Observer, Verdict: c.Health, OfServer: true}
}

// PendingView returns the status of a server that has no cluster yet, and therefore no leader.
func PendingView(report api.NodeStores) View {
	v := ClientView(report)
	v.Verdict.Status, v.OfServer = health.Unavailable, true
	return v
}

// ClientView returns the status of a client node, which judges only itself.
func ClientView(report api.NodeStores) View {
	report.Problems = health.Public(report.Problems)
	return View{Node: report.Node, Verdict: health.Verdict{Status: health.Healthy}.WithClient(&report, time.Now())}
}

// exported returns the findings that the node exports, with an empty Node unless they are about another one. Each server that
// responds exports its own. A server without a leader may be the one that is cut off, so it calls no other unreachable.
func (v View) exported() (all []health.Finding) {
	silent := map[string]bool{}
	for _, f := range v.Verdict.Findings {
		if f.Kind == health.Unreachable {
			silent[f.Node] = true
		}
	}
	for _, f := range v.Verdict.Findings {
		switch {
		case f.Node == "" || f.Node == v.Node:
			f.Node = ""
		case !silent[f.Node], f.Kind == health.Unreachable && v.Verdict.Status == health.Unavailable:
			continue
		}
		all = append(all, f)
	}
	return all
}

// A class is the findings that one series counts.
type class struct {
	kind     health.Kind
	severity health.Severity
	variant  health.Variant
	about    string
}

func (c class) labels() []telemetry.Label {
	return []telemetry.Label{
		{Name: "kind", Value: string(c.kind)}, {Name: "severity", Value: string(c.severity)},
		{Name: "variant", Value: string(c.variant)}, {Name: "about", Value: c.about},
	}
}

// Gauges exports the findings as metrics. It does nothing while nobody reads them, and collects the status at most once in
// gaugesReuse. The zero value is ready for use.
type Gauges struct {
	mu struct {
		sync.Mutex
		readings []telemetry.Reading
		at       time.Time           // when readings were completed
		lastSeen map[class]time.Time // within keepZero
		// updated is closed by the goroutine that collects the status, which takes at most a survey. It is nil without one.
		updated chan struct{}
	}
}

// Read returns the gauges. If they are outdated, it calls view, and waits for that until ctx is done. The result must not be
// modified.
func (g *Gauges) Read(ctx context.Context, view func() View) []telemetry.Reading {
	if updated := g.updateIfOutdated(view); updated != nil {
		select {
		case <-updated:
		case <-ctx.Done():
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.readings
}

func (g *Gauges) updateIfOutdated(view func() View) <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.updated == nil && time.Since(g.mu.at) >= gaugesReuse {
		g.mu.updated = make(chan struct{})
		go func() { g.update(view()) }()
	}
	return g.mu.updated
}

func (g *Gauges) update(v View) {
	findings := v.exported()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.at = time.Now()
	g.mu.readings = slices.Concat(v.statusReadings(), g.countLocked(findings), textReadings(findings))
	close(g.mu.updated)
	g.mu.updated = nil
}

func (v View) statusReadings() []telemetry.Reading {
	status := v.Verdict.Status
	all := []telemetry.Reading{flag("health.healthy", status == health.Healthy)}
	if v.OfServer {
		all = append(all, flag("health.available", status == health.Healthy || status == health.Degraded))
	}
	return all
}

func flag(name string, set bool) telemetry.Reading {
	if set {
		return telemetry.Reading{Name: name, Value: 1}
	}
	return telemetry.Reading{Name: name}
}

func classOf(f health.Finding) class { return class{f.Kind, f.Severity, f.Variant, f.Node} }

// countLocked returns the number of findings of each class that has had one within keepZero.
func (g *Gauges) countLocked(findings []health.Finding) (all []telemetry.Reading) {
	if g.mu.lastSeen == nil {
		g.mu.lastSeen = map[class]time.Time{}
	}
	counts := map[class]float64{}
	for _, f := range findings {
		counts[classOf(f)]++
		g.mu.lastSeen[classOf(f)] = g.mu.at
	}
	maps.DeleteFunc(g.mu.lastSeen, func(_ class, seen time.Time) bool { return g.mu.at.Sub(seen) > keepZero })
	for c := range g.mu.lastSeen {
		all = append(all, telemetry.Reading{Name: "health.findings", Labels: c.labels(), Value: counts[c]})
	}
	return all
}

// textReadings returns the texts of the most urgent findings. It omits their details, whose figures change with every scrape.
func textReadings(findings []health.Finding) (all []telemetry.Reading) {
	for _, f := range findings {
		labels := append(classOf(f).labels(), telemetry.Label{Name: "summary", Value: f.Summary}, telemetry.Label{Name: "remedy", Value: f.Remedy})
		repeated := slices.ContainsFunc(all, func(r telemetry.Reading) bool { return slices.Equal(r.Labels, labels) })
		if !repeated && len(all) < maxTexts {
			all = append(all, telemetry.Reading{Name: "health.finding.info", Labels: labels, Value: 1, Text: true})
		}
	}
	return all
}
