// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/supervise"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health/healthtest"
)

func TestRefuseHungDisk(t *testing.T) {
	const long = int64(6 * time.Second)
	for name, tc := range map[string]struct {
		log     api.Failover
		refused bool
	}{
		"healthy":                 {},
		"a late call":             {log: api.Failover{HungNS: int64(2 * time.Second)}},
		"catching up":             {log: api.Failover{Active: api.Secondary}},
		"failing":                 {log: api.Failover{HungNS: long, PrimaryError: "input/output error"}},
		"hung":                    {log: api.Failover{HungNS: long}, refused: true},
		"hung, with its failover": {log: api.Failover{HungNS: long, Active: api.Secondary}, refused: true},
	} {
		err := refuseHungDisk(&api.NodeStores{Stores: healthtest.Judged(api.Store{Path: "/d1"}, api.Store{Path: "/d2", Failover: tc.log})})
		if (err != nil) != tc.refused || err != nil && !strings.Contains(err.Error(), "/d2") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// runningEngine is the supervisor of an engine that runs, and cannot be restarted.
type runningEngine struct{ supervisor }

func (runningEngine) State() supervise.State { return supervise.State{Process: &supervise.Info{}} }
func (runningEngine) Restart() error         { return errors.New("the restart was attempted") }

// This fails if restartEngine does not call needDataDisks.
func TestNoRestartWhileDataDiskHangs(t *testing.T) {
	spec := twoStores()
	report := api.NodeStores{Node: spec.Node, NodeID: engineconfig.NodeID(spec.Cluster.ID, spec.Node), ClusterID: spec.Cluster.ID,
		Stores: healthtest.Judged(api.Store{Path: "/d1", Failover: api.Failover{Active: api.Secondary, HungNS: int64(time.Minute)}})}
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(report) // fails only if the agent has stopped waiting
	}))
	defer engine.Close()
	address := netip.MustParseAddrPort(engine.Listener.Addr().String())
	spec.BindAddress, spec.Ports.HTTP = address.Addr().String(), int(address.Port())
	dir := t.TempDir()
	a := newAgent(Options{Dir: dir, Binary: filepath.Join(dir, "holdfast"), Logger: hclog.NewNullLogger()})
	a.sup, a.mu.spec = runningEngine{}, spec

	// On a busy machine, the query of the engine can time out, and the restart is then attempted.
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		err := a.restartEngine(t.Context())
		if err != nil && strings.Contains(err.Error(), "a data disk hangs") {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("a restart returned %v", err)
		}
	}
}
