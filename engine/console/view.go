// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// state is the data that a page shows, collected at one moment.
type state struct {
	Now    time.Time
	Stores api.NodeStores
	// Raft holds the configuration of each partition by name. Unavailable configurations are omitted.
	Raft map[string]api.RaftConfiguration
	// Contact holds the result of PeerContact, keyed by partition name and server ID.
	Contact map[[2]string]time.Time
	// Applied, Writes and P99 cover the last second. They are NaN if unknown.
	Applied, Writes, P99 float64
}

// page is the data that the templates render. All text and numbers are formatted in Go, so that the templates contain
// no logic.
type page struct {
	verdict
	Title         string
	Cluster, Node string
	Version       string
	Started       moment
	Tiles         []tile
	Charts        []chart
	Shaded        bool // charts may show failovers
	Stores        []storeView
	Nodes         []nodeView
	Partitions    []partitionView
}

// moment is a time in human-readable and machine-readable form.
type moment struct {
	Text string // "3 min ago"
	ISO  string // empty for the zero time
}

func (s *state) moment(at time.Time) moment {
	if at.IsZero() {
		return moment{}
	}
	return moment{agoText(s.Now.Sub(at)), at.UTC().Format(time.RFC3339)}
}

// Labels of the disks that a log writes to.
const dataDiskLabel, sideDiskLabel = "data disk", "side disk"

// tile is one figure at the top of the page.
type tile struct {
	Label, Value, Unit string
	Note               string
	Tone               tone
}

// value is a row of a store's list of facts.
type value struct {
	Name, Text string
	Note       string
	Tone       tone
	At         moment
	Wide       bool // needs extra width
}

type storeView struct {
	Path    string
	Device  string
	Active  string // the disk that the log writes to
	Tone    tone
	Said    string // explanation of Active
	Used    string // percent, for the meter
	Size    string
	Facts   []value
	Sides   []sideView
	NoSides string
}

type sideView struct {
	Path, Device, Free   string
	Journal              string // usage and budget
	Health, Arms         string
	HealthTone, ArmsTone tone
	JournalTone          tone
	Error                string
}

type nodeView struct {
	Name, Address string
	Page          string // URL of its console page; empty for this node
	Self          bool
	Role          string
	Leads         string
	Behind        string
	Contact       string
}

type partitionView struct {
	Name, State, Leader   string
	Store                 string
	Term, Commit, Applied string
	Keys, Contact         string
	Note                  string // an error, or what the server waits for
	Tone                  tone
	Last                  string
}

// render builds the page for a state.
func render(s *state) page {
	n := &s.Stores
	p := page{
		verdict: judge(n, s.Now), Cluster: n.Cluster, Node: n.Node, Version: n.Version, Started: s.moment(n.StartedAt),
		Charts: charts(n), Shaded: anyConfigured(n), Nodes: s.nodes(),
	}
	mark := "●"
	if p.Tone == toneOK {
		mark = "○"
	}
	p.Title = fmt.Sprintf("%s %s / %s: %s", mark, n.Cluster, n.Node, p.Word)
	p.Tiles = s.tiles()
	for i := range n.Stores {
		st := &n.Stores[i]
		p.Stores = append(p.Stores, s.store(st))
		for j := range st.Partitions {
			p.Partitions = append(p.Partitions, s.partition(st, &st.Partitions[j]))
		}
	}
	return p
}

// tiles returns the summary figures of the node.
func (s *state) tiles() []tile {
	leader := tile{Label: "Leader", Value: unknown}
	active := tile{Label: "Logs write to", Value: unknown}
	var (
		switches uint64
		last     *api.Switch
		over     int
		canFail  bool
		terms    []string
		leaders  []string
	)
	for i := range s.Stores.Stores {
		st := &s.Stores.Stores[i]
		for _, p := range st.Partitions {
			if p.Leader == "" {
				leaders = append(leaders, "none")
				continue
			}
			leaders = append(leaders, p.Leader)
			terms = append(terms, fmt.Sprintf("term %d", p.Term))
		}
		f := &st.Failover
		canFail = canFail || failsOver(f)
		switches += f.SwitchCount
		if f.Active == api.Secondary {
			over++
		}
		if f.LastSwitch != nil && (last == nil || f.LastSwitch.At.After(last.At)) {
			last = f.LastSwitch
		}
	}
	if len(leaders) > 0 {
		leader.Value = strings.Join(unique(leaders), ", ")
		leader.Note = strings.Join(unique(terms), ", ")
		if leader.Value == s.Stores.Node {
			leader.Note = "this node, " + leader.Note
		}
		if slices.Contains(leaders, "none") {
			leader.Tone = toneBad
			leader.Note = strings.TrimPrefix(leader.Note+"; writes wait", "; ")
		}
	}
	count := tile{Label: "Switches", Value: unknown, Note: "failover is off"}
	switch total := len(s.Stores.Stores); {
	case total == 0:
		leader = tile{Label: "Leader", Value: unknown, Note: "no partitions"}
		active.Note = "no stores"
	case over > 0:
		active.Value, active.Tone = sideDiskLabel, toneWarn
		active.Note = fmt.Sprintf("%d of %d stores failed over", over, total)
		if total == 1 {
			active.Note = "failed over"
		}
	default:
		active.Value, active.Tone = dataDiskLabel, toneOK
		if active.Note = "failover is off"; canFail {
			active.Note = "a side disk is armed"
		} else if anyConfigured(&s.Stores) {
			active.Note, active.Tone = "no side disk is armed", toneWarn
		}
	}
	if canFail {
		count.Value, count.Note = countText(switches), "since the start"
		if last != nil {
			count.Note = "last one " + agoText(s.Now.Sub(last.At))
		}
	}
	rate := tile{Label: "Writes", Value: figure(s.Applied), Unit: "/s", Note: figure(s.Writes) + "/s through this node"}
	p99 := tile{Label: "Write p99", Value: figure(s.P99), Unit: "ms", Note: "through this node"}
	tiles := []tile{leader, active, rate, p99, count}
	if b := s.Stores.Backup; b != nil {
		tiles = append(tiles, s.backup(b))
	}
	return tiles
}

// backup returns the tile with the age of the newest backup.
func (s *state) backup(b *api.Backup) tile {
	t := tile{Label: "Last backup", Value: "none", Note: "the destination has not responded yet"}
	switch {
	case b.Last != nil:
		t.Value, t.Note = agoText(s.Now.Sub(b.Last.At)), fmt.Sprintf("%s, %s kept", bytesText(b.Last.SizeBytes), countText(uint64(b.Count)))
	case !b.NextAt.IsZero():
		t.Note = "the destination is empty"
	}
	if !b.RunningSince.IsZero() {
		t.Note = "a backup is in progress"
	}
	if b.Error != "" {
		t.Note, t.Tone = "the last attempt on this node failed", toneWarn
	}
	return t
}

// unique removes duplicates and preserves the order.
func unique(words []string) []string {
	var out []string
	seen := make(map[string]bool)
	for _, w := range words {
		if !seen[w] {
			seen[w] = true
			out = append(out, w)
		}
	}
	return out
}

func (s *state) store(st *api.Store) storeView {
	f := &st.Failover
	v := storeView{Path: st.Path, Device: device(st), Active: dataDiskLabel, Size: unknown, NoSides: "This log has no side disk."}
	if f.Active == api.Secondary {
		v.Active = sideDiskLabel
	}
	if st.SizeBytes > 0 {
		v.Used = fmt.Sprintf("%.0f", 100*float64(st.SizeBytes-st.FreeBytes)/float64(st.SizeBytes))
		v.Size = fmt.Sprintf("%s free of %s", bytesText(st.FreeBytes), bytesText(st.SizeBytes))
	}
	if f.Mode == modeDisabled {
		v.NoSides = "Failover is disabled: this log has no side disk."
	}
	switch l := f.Verdict(); l.State {
	case api.LogFailedOver:
		v.Tone, v.Said = toneWarn, "failed over: the log writes to its side disk"
	case api.LogDiskFails:
		v.Tone, v.Said = toneBad, "the data disk is failing"
	case api.LogDiskHangs:
		v.Tone, v.Said = toneBad, "the data disk hangs and blocks the log"
	case api.LogFixed:
		v.Tone, v.Said = toneOK, "failover is disabled"
	case api.LogUnprotected:
		v.Tone, v.Said = toneWarn, "no side disk is armed: writes stall if the data disk hangs"
		if l.Why != "" {
			v.Said = "failover is unavailable: " + l.Why
		}
	case api.LogSideSick:
		v.Tone, v.Said = toneWarn, "the side disk is unhealthy: writes stall if the data disk hangs"
	default:
		v.Tone, v.Said = toneOK, "the log writes to its data disk"
	}
	v.Facts = s.failover(f)
	backend := value{Name: "Log backend", Text: st.EffectiveBackend}
	if st.ConfiguredBackend != st.EffectiveBackend {
		backend.Note, backend.Tone = st.ConfiguredBackend+" is configured; the existing log is not converted", toneWarn
	}
	var names []string
	for _, p := range st.Partitions {
		names = append(names, p.Name)
	}
	v.Facts = append(v.Facts, backend, value{Name: "Partition", Text: orUnknown(strings.Join(names, ", "))})
	v.Facts = append(v.Facts, s.verification(st.Verification))
	if len(st.Attrs) > 0 {
		v.Facts = append(v.Facts, value{Name: "Attributes", Text: strings.Join(st.Attrs, ", ")})
	}
	for i := range f.Sides {
		v.Sides = append(v.Sides, side(&f.Sides[i]))
	}
	return v
}

func side(s *api.Side) sideView {
	v := sideView{Path: s.Path, Device: orUnknown(s.Device), Free: unknown, Journal: unknown, Error: s.Error,
		Health: "unhealthy", HealthTone: toneBad, Arms: "not armed", ArmsTone: toneWarn}
	if s.FreeBytes > 0 {
		v.Free = bytesText(s.FreeBytes)
	}
	if s.BudgetBytes > 0 {
		v.Journal = fmt.Sprintf("%s of %s", bytesText(s.JournalBytes), bytesText(s.BudgetBytes))
	}
	if s.Alarm {
		v.JournalTone = toneBad
	}
	if s.Armed {
		v.Arms, v.ArmsTone = "armed", toneOK
	}
	switch {
	case s.Healthy:
		v.Health, v.HealthTone = "healthy", toneOK
	case !s.Armed && s.Error == "": // an unarmed side disk is not probed
		v.Health, v.HealthTone = "not checked", ""
	}
	return v
}

// failover returns the facts about a store's failover log.
func (s *state) failover(f *api.Failover) []value {
	out := []value{{Name: "Failover", Text: f.Mode}}
	can := failsOver(f)
	if can || f.HungNS > 0 || f.PrimaryError != "" { // otherwise the disk is not monitored
		out = append(out, dataDisk(f))
	}
	if !can {
		return out
	}
	secondary := value{Name: "On the side disk", Text: spanText(time.Duration(f.SecondaryDurationNS))}
	if f.Active == api.Secondary {
		secondary.Tone = toneWarn
	}
	last := value{Name: "Last switch", Text: "never"}
	if f.LastSwitch != nil {
		last.Text, last.At, last.Note, last.Wide = "", s.moment(f.LastSwitch.At), f.LastSwitch.Reason, true
	}
	out = append(out,
		value{Name: "Switches", Text: countText(f.SwitchCount)},
		last,
		secondary,
		value{Name: "On the data disk", Text: spanText(time.Duration(f.PrimaryDurationNS))},
		value{Name: "Hedged writes", Text: countText(f.HedgeCount)},
	)
	if f.Replayed > 0 {
		out = append(out, value{Name: "Replayed at startup", Text: countText(uint64(f.Replayed)) + " operations"})
	}
	return out
}

// dataDisk describes the health of the data disk.
func dataDisk(f *api.Failover) value {
	v := value{Name: "Data disk", Text: "responding", Note: f.PrimaryError}
	switch hung := time.Duration(f.HungNS); {
	case f.PrimaryError != "":
		v.Text, v.Tone = "failed", toneBad
	case hung >= api.Hanging:
		v.Text, v.Tone = "unresponsive for "+spanText(hung.Truncate(time.Second)), toneWarn
	case f.Active == api.Secondary:
		v.Text, v.Tone = "responding, being monitored", toneWarn
	}
	if f.Active == api.Secondary && f.Pending > 0 {
		behind := fmt.Sprintf("%s operations (%s) behind the log", countText(uint64(f.Pending)), bytesText(f.PendingBytes))
		v.Note = strings.TrimPrefix(v.Note+"; "+behind, "; ")
	}
	v.Wide = v.Note != ""
	return v
}

// verification describes the last verification report of a store's log.
func (s *state) verification(v *api.Verification) value {
	out := value{Name: "Verification", Text: "off"}
	if v == nil {
		return out
	}
	if health.Corrupt(v) {
		out.Text, out.Tone = "the log is corrupt", toneBad
	} else if out.Text = "no report yet"; v.LastReport != nil {
		out.Text = v.LastReport.Result + ", "
		out.At = s.moment(v.LastReport.At)
	}
	if r := v.LastReport; r != nil {
		out.Wide = true
		out.Note = fmt.Sprintf("entries %s to %s in %s; %s ranges since the start", countText(r.RangeStart), countText(r.RangeEnd),
			spanText(time.Duration(r.ElapsedNS)), countText(v.RangesVerified))
		if health.Corrupt(v) {
			out.Note = r.Result + ": " + out.Note
		}
		if r.Error != "" {
			out.Note += ": " + r.Error
		}
	}
	return out
}

func device(st *api.Store) string {
	switch {
	case st.Device == "":
		return ""
	case st.MajMin == "":
		return st.Device
	}
	return fmt.Sprintf("%s (%s)", st.Device, st.MajMin)
}

func orUnknown(s string) string {
	if s == "" {
		return unknown
	}
	return s
}

func (s *state) partition(st *api.Store, p *api.Partition) partitionView {
	is, why := p.Verdict()
	v := partitionView{
		Name: p.Name, State: p.State, Leader: p.Leader, Store: st.Path,
		Term: countText(p.Term), Commit: countText(p.CommitIndex), Applied: countText(p.AppliedIndex), Last: countText(p.LastIndex),
		Keys: countText(uint64(max(p.Keys, 0))), Note: why, Tone: toneOK,
		Contact: contactText(p),
	}
	switch is {
	case api.PartitionFailed:
		v.Tone = toneBad
	case api.PartitionJoining:
		v.Leader, v.Tone = orUnknown(p.Leader), toneWarn
	case api.PartitionLeaderless:
		v.Leader, v.Tone = "none", toneBad
	}
	return v
}

// contactText describes the time of this node's last contact with the leader.
func contactText(p *api.Partition) string {
	switch {
	case p.LastContactMS < 0:
		return "never"
	case p.State == "Leader":
		return "this node"
	}
	return lastContactText(time.Duration(p.LastContactMS) * time.Millisecond)
}

// lastContactText formats the time since the last contact with a peer. Heartbeats are at most a second apart, so smaller
// values are noise and are shown as "now".
func lastContactText(d time.Duration) string {
	if d < 1500*time.Millisecond {
		return "now"
	}
	return agoText(d)
}
