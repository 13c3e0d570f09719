// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/health"
)

// Autopilot is what the cluster does by itself with its servers, in Consul's words. It is built in.
type Autopilot struct {
	// CleanupDeadServers: a server that is silent for long loses its vote. It is never removed.
	CleanupDeadServers bool
	// LastContactThreshold and MaxTrailingLogs are the limits of Member.Healthy.
	LastContactThreshold time.Duration
	MaxTrailingLogs      uint64
	// MinQuorum is how many voters are left when votes are taken.
	MinQuorum uint
	// ServerStabilizationTime is for how long a new server has to be healthy before it votes.
	ServerStabilizationTime time.Duration
}

// autopilotConfiguration is Autopilot in JSON. Nobody stores it, so it has one index for ever.
type autopilotConfiguration struct {
	CleanupDeadServers      bool
	LastContactThreshold    string
	MaxTrailingLogs         uint64
	MinQuorum               uint
	ServerStabilizationTime string
	RedundancyZoneTag       string
	DisableUpgradeMigration bool
	UpgradeVersionTag       string
	CreateIndex             uint64
	ModifyIndex             uint64
}

const maxAutopilotBody = 64 << 10

// autopilotConfiguration answers what is in force. A PUT may say the same, and nothing else.
func (h *handler) autopilotConfiguration(w http.ResponseWriter, r *http.Request, p *params) error {
	a := h.autopilot
	is := autopilotConfiguration{
		CleanupDeadServers: a.CleanupDeadServers, LastContactThreshold: a.LastContactThreshold.String(), MaxTrailingLogs: a.MaxTrailingLogs,
		MinQuorum: a.MinQuorum, ServerStabilizationTime: a.ServerStabilizationTime.String(), CreateIndex: 1, ModifyIndex: 1,
	}
	if r.Method == http.MethodGet {
		return writeJSON(w, is, p.pretty)
	}
	body, err := readBody(w, r, maxAutopilotBody)
	if err != nil {
		return err
	}
	wanted := is
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	err = d.Decode(&wanted)
	if kind, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		err = fmt.Errorf("%s cannot be a %s", kind.Field, kind.Value)
	}
	if err != nil {
		return badRequest("Error parsing autopilot config: %v", err)
	}
	if p.hasCAS {
		index, err := strconv.ParseUint(p.cas, 10, 64)
		if err != nil {
			return badRequest("Error parsing cas value: %v", err)
		}
		if index != is.ModifyIndex {
			return writeJSON(w, false, p.pretty)
		}
	}
	if differ := differences(is, wanted); len(differ) > 0 {
		return badRequest("the cluster cares for its servers by rules that are built in: %s. Leave these fields out", strings.Join(differ, ", "))
	}
	return writeJSON(w, true, p.pretty)
}

// differences names the fields that a request has other values for.
func differences(is, wanted autopilotConfiguration) (all []string) {
	wanted.CreateIndex, wanted.ModifyIndex = is.CreateIndex, is.ModifyIndex
	a, b := reflect.ValueOf(is), reflect.ValueOf(wanted)
	for i := range a.NumField() {
		have, want := a.Field(i).Interface(), b.Field(i).Interface()
		if have == want || sameDuration(have, want) {
			continue
		}
		verb := "%v"
		if _, text := have.(string); text {
			verb = "%q"
		}
		all = append(all, fmt.Sprintf("%s is "+verb+" and cannot be "+verb, a.Type().Field(i).Name, have, want))
	}
	return all
}

func sameDuration(a, b any) bool {
	s, _ := a.(string)
	t, _ := b.(string)
	x, err := time.ParseDuration(s)
	y, other := time.ParseDuration(t)
	return err == nil && other == nil && x == y
}

// tolerance is how many more healthy voters may be lost.
func tolerance(all []Member) int {
	voters, healthy := 0, 0
	for _, m := range all {
		if m.Voter {
			voters++
			if m.Healthy {
				healthy++
			}
		}
	}
	return health.FailureTolerance(voters, healthy)
}

func allHealthy(all []Member) bool {
	return len(all) > 0 && !slices.ContainsFunc(all, func(m Member) bool { return !m.Healthy })
}

func serfStatus(m *Member) string {
	if m.Alive {
		return "alive"
	}
	return "failed"
}

// autopilotHealth has status 429 while a server is not healthy, for those who look at nothing else.
func (h *handler) autopilotHealth(w http.ResponseWriter, r *http.Request, p *params) error {
	all, err := h.members(w, r, p)
	if err != nil {
		return err
	}
	type server struct {
		ID, Name, Address, SerfStatus, Version string
		Leader                                 bool
		LastContact                            string
		LastTerm, LastIndex                    uint64
		Healthy, Voter                         bool
		StableSince                            time.Time
	}
	answer := struct {
		Healthy          bool
		FailureTolerance int
		Servers          []server
	}{allHealthy(all.Servers), tolerance(all.Servers), []server{}}
	for i := range all.Servers {
		m := &all.Servers[i]
		answer.Servers = append(answer.Servers, server{
			ID: m.ID, Name: m.Node, Address: m.Address, SerfStatus: serfStatus(m), Version: m.Version, Leader: m.ID == all.Leader,
			LastContact: m.Silent.String(), LastTerm: m.LastTerm, LastIndex: m.LastIndex, Healthy: m.Healthy, Voter: m.Voter, StableSince: m.Since.UTC(),
		})
	}
	if !answer.Healthy {
		w.Header()["Content-Type"] = jsonType
		w.WriteHeader(http.StatusTooManyRequests)
	}
	return writeJSON(w, answer, p.pretty)
}

func (h *handler) autopilotState(w http.ResponseWriter, r *http.Request, p *params) error {
	all, err := h.members(w, r, p)
	if err != nil {
		return err
	}
	type server struct {
		ID, Name, Address, NodeStatus, Version string
		LastContact                            string
		LastTerm, LastIndex                    uint64
		Healthy                                bool
		StableSince                            time.Time
		ReadReplica                            bool
		Status                                 string
		Meta                                   map[string]string
		NodeType                               string
	}
	answer := struct {
		Healthy                                      bool
		FailureTolerance, OptimisticFailureTolerance int
		Servers                                      map[string]server
		Leader                                       string
		Voters                                       []string
	}{allHealthy(all.Servers), tolerance(all.Servers), tolerance(all.Servers), map[string]server{}, all.Leader, []string{}}
	for i := range all.Servers {
		m := &all.Servers[i]
		status := "non-voter"
		if m.Voter {
			status = "voter"
			answer.Voters = append(answer.Voters, m.ID)
		}
		if m.ID == all.Leader {
			status = "leader"
		}
		answer.Servers[m.ID] = server{
			ID: m.ID, Name: m.Node, Address: m.Address, NodeStatus: serfStatus(m), Version: m.Version, LastContact: m.Silent.String(),
			LastTerm: m.LastTerm, LastIndex: m.LastIndex, Healthy: m.Healthy, StableSince: m.Since.UTC(), Status: status, Meta: contract.NodeMeta(m.Version), NodeType: "voter",
		}
	}
	return writeJSON(w, answer, p.pretty)
}
