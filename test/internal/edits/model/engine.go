// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"encoding/json"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// An engine is a running process.
type engine struct {
	// started is the spec that it was started with, and loaded the last one that it has reloaded.
	started, loaded *agentapi.Spec
	outdated        []agentapi.Change
	binary          string
	readyAt         time.Time
	contact         time.Time // the last one with a leader
}

func (m *machine) serves() bool { return m.engine != nil && !time.Now().Before(m.engine.readyAt) }

// expelled reports whether the engine exits because its server was removed.
func (m *machine) expelled() bool { return m.disk() != nil && m.disk().removed }

func (m *machine) serverAddress() string {
	return net.JoinHostPort(m.address, strconv.Itoa(m.engine.started.Ports.Server))
}

func (m *machine) engineStatus() agentapi.Engine {
	e := agentapi.Engine{Wanted: agentapi.EngineRunning, HTTPAddress: "127.0.0.1:8500"}
	switch {
	case m.spec == nil:
		return agentapi.Engine{State: agentapi.EngineNone}
	case m.stopped:
		e.State = agentapi.EngineStopped
		e.Wanted = agentapi.EngineStopped
	case m.expelled():
		e.State = agentapi.EngineFailed
		e.LastExit = "this server was removed from the cluster"
	case m.engine == nil:
		e.State = agentapi.EngineFailed
	case !m.serves():
		e.State = agentapi.EngineStarting
	default:
		e.State = agentapi.EngineRunning
		m.reportEngine(&e)
	}
	return e
}

func (m *machine) reportEngine(e *agentapi.Engine) {
	e.Version = m.w.version(m.engine.binary)
	e.StartedAt = m.engine.readyAt
	e.RestartRequired = slices.Clone(m.engine.outdated)
	if m.engine.binary != m.agent {
		e.RestartRequired = append(e.RestartRequired, agentapi.Change{Attribute: "binary", From: e.Version, To: m.w.version(m.agent), Restart: true})
	}
	e.Stores = &api.NodeStores{Node: m.node, ClusterID: m.spec.Cluster.ID, Version: e.Version}
	if d := m.disk(); d != nil {
		e.Stores.Stores = []api.Store{{ID: d.id, Path: m.spec.Stores[0].Path, Partitions: []api.Partition{m.partition()},
			ConfiguredBackend: m.engine.started.RaftLogStore.Backend, EffectiveBackend: d.backend,
			Failover: api.Failover{Mode: m.engine.started.WALFailover.Mode}}}
	} else if m.hasLeader() {
		e.Leader = m.w.raft.leader.serverAddress()
	}
}

func (m *machine) partition() api.Partition {
	r := &m.w.raft
	index := m.disk().index
	p := api.Partition{Name: "default", State: "Follower", Term: r.term, CommitIndex: index, AppliedIndex: index, LastIndex: index}
	if !m.engine.contact.IsZero() {
		p.LastContactMS = time.Since(m.engine.contact).Milliseconds()
	}
	switch self := r.memberOf(m); {
	case self == nil:
		p.State = "Waiting"
		p.Waiting = "the leader has not added it to the raft configuration yet"
		return p
	case self.voter != m.wantsVote():
		p.Waiting = "the leader has not changed its vote yet"
	}
	if m.hasLeader() {
		p.Leader = r.leader.node
	}
	if m == r.leader {
		p.State = "Leader"
	}
	return p
}

func (m *machine) serveEngine(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the provider has gone
	}
	m.w.change(func() {
		status, response := m.respond(r, body)
		w.WriteHeader(status)
		if response != nil {
			_ = json.NewEncoder(w).Encode(response) // into a buffer
		}
		if r.Method != http.MethodGet && status == http.StatusOK && !isAboutKeys(r) { // the next apply would adopt the key with a write, which rule 8 forbids
			m.w.acted()
		}
	})
}

func (m *machine) respond(r *http.Request, body []byte) (status int, response any) {
	raft := &m.w.raft
	switch route := r.Method + " " + r.URL.Path; {
	case strings.HasPrefix(route, "GET /_status/stores"):
		return http.StatusOK, m.engineStatus().Stores
	case !m.hasLeader():
		return http.StatusInternalServerError, "No cluster leader"
	case isAboutKeys(r):
		return m.w.serveKeys(r, body)
	case route == "GET /v1/operator/setup":
		return http.StatusOK, api.Setup{}
	case strings.HasPrefix(route, "PUT /v1/agent/force-leave/"):
		return http.StatusOK, nil
	case route == "GET /v1/operator/level":
		return http.StatusOK, api.Level{Level: build.Own().Level}
	case route == "GET /v1/operator/settings":
		return http.StatusOK, api.Settings{Settings: raft.settings, Set: slices.Sorted(maps.Keys(raft.settings))}
	case route == "PUT /v1/operator/settings":
		return raft.changeSettings(body)
	case route == "GET /v1/operator/raft/configuration":
		return http.StatusOK, raft.configuration()
	case route == "POST /v1/operator/raft/transfer-leader":
		if !m.w.transferLeader(r.URL.Query().Get("id")) {
			return http.StatusConflict, "the server is not a voter that responds"
		}
		return http.StatusOK, true
	case route == "DELETE /v1/operator/raft/peer":
		if !m.w.removeMember(r.URL.Query().Get("id")) {
			return http.StatusConflict, "it is the leader, or the responding servers would not form a quorum without it"
		}
		return http.StatusOK, true
	}
	m.w.t.Errorf("the model does not know %s %s; add it to engine.go", r.Method, r.URL)
	return http.StatusNotImplemented, nil
}

func (r *raft) changeSettings(body []byte) (status int, response any) {
	var change api.SettingsChange
	if err := json.Unmarshal(body, &change); err != nil {
		return http.StatusBadRequest, err.Error()
	}
	for name, value := range change.Settings {
		delete(r.settings, name)
		if value != nil {
			r.settings[name] = *value
		}
	}
	return http.StatusOK, true
}

func (r *raft) configuration() (c api.RaftConfiguration) {
	for _, s := range r.members {
		c.Servers = append(c.Servers, api.RaftServer{ID: s.id, Node: s.node, Voter: s.voter, Leader: s == r.memberOf(r.leader), LastIndex: s.index})
	}
	return c
}
