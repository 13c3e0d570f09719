// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig_test

import (
	"encoding/json"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
)

// scenarios start engines from configuration files, and observe what the keys do.
var scenarios = map[string]func(*lab){
	"server": observeServer, "DNS": observeDNS, "client": observeClient, "storage": observeStorage, "backups": observeBackups,
	"limits": observeLimits, "no leader": observeWithoutLeader, "plaintext": observePlaintext, "security": observeSecurity,
	"views": observeViews, "Consul": observeConsul, "outputs": observeOutputs, "WAN": observeWAN, "weaknesses": observeWeaknesses,
	"Consul's agent": observeConsulAgent,
}

// observedElsewhere lists the keys whose effect takes minutes or hours, leaves the test's own directories, or needs the command
// line, by the test file that observes them.
var observedElsewhere = map[string][]string{
	"../../internal/cli/testdata/script/auto_encrypt.txtar": {"auto_encrypt.dns_san", "auto_encrypt.ip_san"},
	"../../internal/daemon/logs_test.go":                    {"enable_syslog", "syslog_facility"},
	"../../internal/daemon/engine_slow_keys_test.go": {
		"reconnect_timeout", "retry_interval", "autopilot.cleanup_dead_servers", "autopilot.server_stabilization_time",
		"autopilot.min_quorum",
	},
}

// A new key fails this test until a scenario observes its effect. A key without an effect must be reported as ignored.
func TestEveryObeyedKeyHasAnEffect(t *testing.T) {
	if testing.Short() {
		t.Skip("-short: no engines are started for every configuration key")
	}
	shared := newNetwork(t)
	var wg sync.WaitGroup
	var completed atomic.Int64
	for name, observe := range scenarios {
		wg.Go(func() { // they mostly wait, so -parallel should not limit them
			t.Run(name, func(t *testing.T) {
				observe(&lab{T: t, network: shared, dir: t.TempDir()})
				completed.Add(1)
			})
		})
	}
	wg.Wait()
	if t.Failed() || int(completed.Load()) < len(scenarios) { // -run has skipped some scenarios
		return
	}
	for file, keys := range observedElsewhere {
		text, err := os.ReadFile(file)
		for _, key := range keys {
			if !regexp.MustCompile(`\b` + key[strings.LastIndexByte(key, '.')+1:] + ` += `).Match(text) {
				t.Errorf("%s does not set %s (%v)", file, key, err)
			}
			shared.observed.Store(key, true)
		}
	}
	for _, key := range engineconfig.EffectiveKeys() {
		if _, ok := shared.observed.Load(key); !ok {
			t.Errorf("validate can call %s obeyed, but no scenario observes its effect", key)
		}
	}
}

// An alias has the effect of its current name.
func TestAliasesMeanTheSame(t *testing.T) {
	decode := func(key string) *engineconfig.File {
		var tree any = "true"
		for _, name := range slices.Backward(strings.Split(key, ".")) {
			tree = map[string]any{name: tree}
		}
		text, _ := json.Marshal(tree)
		f := new(engineconfig.File)
		if unknown, err := engineconfig.Decode(f, text); err != nil || len(unknown) > 0 || reflect.DeepEqual(f, new(engineconfig.File)) {
			t.Errorf("%s: unknown keys %v, error %v, %+v", text, unknown, err, f)
		}
		return f
	}
	for alias, current := range engineconfig.Aliases() {
		if a, c := decode(alias), decode(current); !reflect.DeepEqual(a, c) {
			t.Errorf("%s gives %+v, but %s gives %+v", alias, a, current, c)
		}
	}
}
