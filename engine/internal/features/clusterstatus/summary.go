// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clusterstatus

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/sockerr"
)

// Cluster is the response of /_status/cluster.
type Cluster struct {
	Name string `json:"name"`
	// Observer is the server that collected the status, and At is when it did so.
	Observer string         `json:"observer"`
	At       time.Time      `json:"at"`
	Health   health.Verdict `json:"health"`
	// Summary and Problems word Health for display.
	Summary  string           `json:"summary"`
	Problems []health.Problem `json:"problems"`
	// Leaders maps each partition to its leader, or to the empty string.
	Leaders map[string]string `json:"leaders"`
	Servers []Server          `json:"servers"`
	Backup  *api.Backup       `json:"backup,omitempty"`
	// History has the recent incidents of all servers, the newest first.
	History []api.Incident `json:"history"`

	observed []observation
	brief    bool // the servers have no reports
}

// Server is the status of one server. If Error is set, only its name, address, vote and verdict are known.
type Server struct {
	Name      string          `json:"name"`
	Address   string          `json:"address"`
	Voter     bool            `json:"voter"`
	Error     string          `json:"error,omitempty"`
	Version   string          `json:"version,omitempty"`
	StartedAt time.Time       `json:"started_at,omitzero"`
	Data      *api.DataUsage  `json:"data,omitempty"`
	Disks     []Disk          `json:"disks"`
	Verdict   health.Headline `json:"verdict"`
	// Reason is the kind of Error, in a few words.
	Reason string `json:"reason,omitempty"`
	// Report is the server's /_status/stores without its configuration. Only Surveyor.Current returns it.
	Report *api.NodeStores `json:"report,omitempty"`
}

// withoutReports returns a copy of c without the servers' reports.
func (c *Cluster) withoutReports() *Cluster {
	brief := *c
	brief.brief = true
	brief.Servers = slices.Clone(c.Servers)
	for i := range brief.Servers {
		brief.Servers[i].Report = nil
	}
	return &brief
}

// Disk is the data disk of one store.
type Disk struct {
	Path      string        `json:"path"`
	SizeBytes int64         `json:"size_bytes"`
	FreeBytes int64         `json:"free_bytes"`
	Failover  api.LogState  `json:"failover"`
	Condition api.Condition `json:"condition"`
}

// An observation is a server's report, or the reason why it is missing.
type observation struct {
	contract.Server

	report *api.NodeStores
	err    error
}

func summarize(self *api.NodeStores, all []observation, now time.Time) *Cluster {
	slices.SortFunc(all, func(a, b observation) int { return cmp.Compare(a.Name, b.Name) })
	c := &Cluster{Name: self.Cluster, Observer: self.Node, At: now, observed: all}
	var nodes []health.Node
	var reports []*api.NodeStores
	for _, o := range all {
		server := Server{Name: o.Name, Address: o.Address, Voter: o.Voter, Disks: []Disk{}}
		node := health.Node{Name: o.Name, Report: o.report}
		if !o.Voter {
			node.Role = health.NonVoter
		}
		if r := o.report; r == nil {
			server.Error, node.Reason = o.err.Error(), o.err.Error()
			server.Reason = reasonOf(o.err)
		} else {
			node.Engine, reports = health.Running, append(reports, r)
			server.Report = r
			server.Version, server.StartedAt, server.Data = r.Version, r.StartedAt, r.Data
			for i := range r.Stores {
				s := &r.Stores[i]
				server.Disks = append(server.Disks, Disk{
					Path: s.Path, SizeBytes: s.SizeBytes, FreeBytes: s.FreeBytes,
					Failover: s.Failover.Verdict().State, Condition: s.Condition,
				})
			}
		}
		c.Servers, nodes = append(c.Servers, server), append(nodes, node)
	}
	c.Health = health.Judge(nodes, now)
	c.Summary = c.Health.Sentence()
	c.Problems = c.Health.Problems()
	for i := range c.Servers {
		c.Servers[i].Verdict = c.Health.Headline(c.Servers[i].Name)
	}
	c.Leaders, c.Backup, c.History = c.Health.Leaders, api.LastBackup(reports...), mergeHistory(reports)
	return c
}

// reasonOf tells an engine that is not running from a machine or a network that is down.
func reasonOf(err error) string {
	switch {
	case errors.Is(err, sockerr.Refused):
		return "refused"
	case errors.Is(err, errNoResponse):
		return errNoResponse.Error()
	}
	return "unreachable"
}

// maxHistory is how many incidents a survey returns.
const maxHistory = 20

// sameDeparture is the time within which two servers have received the last report of a third.
const sameDeparture = 10 * time.Second

// mergeHistory lists each incident once, at the time of the server that saw it first. Servers share their timelines, but
// one that is cut off reports only what it has seen itself.
func mergeHistory(reports []*api.NodeStores) []api.Incident {
	all := []api.Incident{}
	for _, r := range reports {
		all = append(all, r.History...)
	}
	slices.SortStableFunc(all, func(a, b api.Incident) int { return a.At.Compare(b.At) })
	seen := map[api.Incident]time.Time{}
	all = slices.DeleteFunc(all, func(i api.Incident) bool {
		at := i.At
		i.At = time.Time{}
		if i.Kind == api.IncidentFailback { // releases word it differently
			i.Detail = ""
		}
		before, repeated := seen[i]
		seen[i] = at
		if i.Kind == api.IncidentDeparture {
			return repeated && at.Sub(before) < sameDeparture
		}
		return repeated && (i.Kind == api.IncidentElection || at.Equal(before))
	})
	slices.Reverse(all)
	return all[:min(len(all), maxHistory)]
}
