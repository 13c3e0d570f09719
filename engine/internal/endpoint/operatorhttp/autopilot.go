// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operatorhttp

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func serfStatus(m *contract.Member) string {
	if m.Alive {
		return "alive"
	}
	return "failed"
}

// AutopilotHealth responds with 429 while any server is unhealthy, for clients that check only the status code.
func (e *Endpoints) AutopilotHealth(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	all, err := e.reader.Members(w, r, p)
	if err != nil {
		return err
	}
	type server struct {
		ID, Name, Address, SerfStatus, Version string
		HoldfastVersion                        string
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
	}{contract.AllHealthy(all.Servers), contract.Tolerance(all.Servers), []server{}}
	for i := range all.Servers {
		m := &all.Servers[i]
		answer.Servers = append(answer.Servers, server{
			ID: e.shownID(r, all.Servers, m.ID), Name: m.Node, Address: m.Address, SerfStatus: serfStatus(m), Version: build.ConsulVersion, HoldfastVersion: m.Version, Leader: m.ID == all.Leader,
			LastContact: m.Silent.String(), LastTerm: m.LastTerm, LastIndex: m.LastIndex, Healthy: m.Healthy, Voter: m.Voter, StableSince: m.Since.UTC(),
		})
	}
	if !answer.Healthy {
		w.Header()["Content-Type"] = request.JSONType
		admission.NoRefusal(w)
		w.WriteHeader(http.StatusTooManyRequests)
	}
	return request.WriteJSON(w, answer, p.Pretty)
}

func (e *Endpoints) AutopilotState(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	all, err := e.reader.Members(w, r, p)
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
	}{contract.AllHealthy(all.Servers), contract.Tolerance(all.Servers), contract.Tolerance(all.Servers), map[string]server{}, e.shownID(r, all.Servers, all.Leader), []string{}}
	for i := range all.Servers {
		m := &all.Servers[i]
		id, status := e.shownID(r, all.Servers, m.ID), "non-voter"
		if m.Voter {
			status = "voter"
			answer.Voters = append(answer.Voters, id)
		}
		if m.ID == all.Leader {
			status = "leader"
		}
		answer.Servers[id] = server{
			ID: id, Name: m.Node, Address: m.Address, NodeStatus: serfStatus(m), Version: m.Version, LastContact: m.Silent.String(),
			LastTerm: m.LastTerm, LastIndex: m.LastIndex, Healthy: m.Healthy, StableSince: m.Since.UTC(), Status: status, Meta: contract.NodeMeta(), NodeType: "voter",
		}
	}
	return request.WriteJSON(w, answer, p.Pretty)
}

// Autopilot is how the cluster manages its servers, in Consul's terms. Cluster settings override all fields
// except MinQuorum.
type Autopilot struct {
	// CleanupDeadServers demotes a voter that stays unresponsive. With discovery, it also removes one that was replaced.
	CleanupDeadServers bool
	// LastContactThreshold and MaxTrailingLogs are the limits within which a new server counts as caught up.
	LastContactThreshold time.Duration
	MaxTrailingLogs      uint64
	// MinQuorum is how many voters remain after demotions.
	MinQuorum uint
	// ServerStabilizationTime is how long a new server must be healthy before it votes.
	ServerStabilizationTime time.Duration
}

// Settings returns the fields that are cluster settings, by name.
func (a Autopilot) Settings() map[string]string {
	return map[string]string{
		settings.CleanupDeadServers: strconv.FormatBool(a.CleanupDeadServers), settings.StabilizationTime: a.ServerStabilizationTime.String(),
		settings.LastContactThreshold: a.LastContactThreshold.String(), settings.MaxTrailingLogs: strconv.FormatUint(a.MaxTrailingLogs, 10),
	}
}

// with applies the settings that the cluster has set.
func (a Autopilot) with(s *api.Settings) Autopilot {
	if slices.Contains(s.Set, settings.CleanupDeadServers) {
		a.CleanupDeadServers = s.Settings[settings.CleanupDeadServers] == "true"
	}
	if slices.Contains(s.Set, settings.StabilizationTime) {
		a.ServerStabilizationTime, _ = time.ParseDuration(s.Settings[settings.StabilizationTime]) // validated when it was set, like those below
	}
	if slices.Contains(s.Set, settings.LastContactThreshold) {
		a.LastContactThreshold, _ = time.ParseDuration(s.Settings[settings.LastContactThreshold])
	}
	if slices.Contains(s.Set, settings.MaxTrailingLogs) {
		a.MaxTrailingLogs, _ = strconv.ParseUint(s.Settings[settings.MaxTrailingLogs], 10, 64)
	}
	return a
}

// AutopilotConfiguration is Autopilot in JSON.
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

func (a Autopilot) configuration(index uint64) autopilotConfiguration {
	return autopilotConfiguration{
		CleanupDeadServers: a.CleanupDeadServers, LastContactThreshold: a.LastContactThreshold.String(), MaxTrailingLogs: a.MaxTrailingLogs,
		MinQuorum: a.MinQuorum, ServerStabilizationTime: a.ServerStabilizationTime.String(), CreateIndex: 1, ModifyIndex: index,
	}
}

// parse reads a new configuration. As in Consul, omitted fields take their defaults, which are the receiver's values.
func (a Autopilot) parse(body []byte) (Autopilot, error) {
	c := a.configuration(0)
	err := request.DecodeStrictly(body, &c)
	if kind, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		err = fmt.Errorf("%s cannot be a %s", kind.Field, kind.Value)
	}
	if err == nil {
		a.CleanupDeadServers = c.CleanupDeadServers
		a.ServerStabilizationTime, err = time.ParseDuration(c.ServerStabilizationTime)
	}
	var threshold time.Duration
	if err == nil {
		threshold, err = time.ParseDuration(c.LastContactThreshold)
	}
	if err != nil {
		return a, request.BadRequest("Error parsing autopilot config: %v", err)
	}
	// Consul's client sends a zero for a field that its caller did not set.
	a.LastContactThreshold, a.MaxTrailingLogs = cmp.Or(threshold, a.LastContactThreshold), cmp.Or(c.MaxTrailingLogs, a.MaxTrailingLogs)
	var fixed []string
	if c.MinQuorum != 0 && c.MinQuorum != a.MinQuorum {
		fixed = append(fixed, fmt.Sprintf("MinQuorum is fixed at %d", a.MinQuorum))
	}
	if c.RedundancyZoneTag != "" || c.UpgradeVersionTag != "" || c.DisableUpgradeMigration {
		fixed = append(fixed, "redundancy zones and upgrade migration are not supported")
	}
	if len(fixed) > 0 {
		return a, request.BadRequest("%s: leave these fields unchanged", strings.Join(fixed, ", "))
	}
	return a, nil
}

const maxAutopilotBody = 64 << 10

// AutopilotConfiguration reads and writes the cluster's autopilot settings. It reports the index of the last change to
// any setting.
func (e *Endpoints) AutopilotConfiguration(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	consistency := p.Consistency()
	if r.Method != http.MethodGet {
		consistency = contract.Default
	}
	if _, _, err := e.guard.Catalog(r.Context(), "default", consistency); err != nil && r.Method != http.MethodGet && !errors.Is(err, contract.ErrRefused) {
		return err // only a write fails: without a leader, a read returns this server's local settings
	}
	stored := e.cfg.Backend.Settings()
	current, index := e.cfg.Autopilot.with(&stored), max(stored.Index, 1)
	if r.Method == http.MethodGet {
		return request.WriteJSON(w, current.configuration(index), p.Pretty)
	}
	body, err := request.ReadBody(w, r, maxAutopilotBody)
	if err != nil {
		return err
	}
	cmd := kv.Command{Op: kv.OpSettings, Settings: map[string]*string{}}
	if p.HasCAS {
		expected, err := strconv.ParseUint(p.CAS, 10, 64)
		if err != nil {
			return request.BadRequest("Error parsing cas value: %v", err)
		}
		if expected != index {
			return request.WriteJSON(w, false, p.Pretty)
		}
		cmd.Flags, cmd.Index = kv.IfUnchanged, stored.Index
	}
	wanted, err := e.cfg.Autopilot.parse(body)
	if err != nil {
		return err
	}
	if wanted == current {
		return request.WriteJSON(w, true, p.Pretty)
	}
	before := current.Settings()
	for name, value := range wanted.Settings() {
		if (name == settings.LastContactThreshold || name == settings.MaxTrailingLogs) && value == before[name] {
			continue // it keeps following each server's timing
		}
		if _, err := kv.ParseSetting(name, value); err != nil {
			return request.BadRequest("Invalid autopilot config: %v", err)
		}
		cmd.Settings[name] = &value
	}
	authz.AuditSettings(r.Context(), cmd.Settings)
	res, err := e.guard.Apply(r.Context(), "default", cmd)
	if err := request.ResultError(res, err); err != nil {
		return err
	}
	return request.WriteJSON(w, res.OK, p.Pretty)
}
