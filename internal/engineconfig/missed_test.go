// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"strings"
	"testing"
)

func TestMissed(t *testing.T) {
	for text, want := range map[string]string{
		`enable_syslog = true syslog_facility = "LOCAL3" log_file = "/l" log_rotate_bytes = 9`: "",
		`retry_max = 0 retry_max_wan = 3 auto_reload_config = false ui = true`:                 "",
		`server = false autopilot { max_trailing_logs = 9 }`:                                   "",
		`autopilot { max_trailing_logs = 9 }`:                                                  "autopilot.max_trailing_logs",
		`enable_syslog = "sometimes" log_file = false log_rotate_bytes = -1`:                   "enable_syslog log_file log_rotate_bytes",
		`retry_max = 3 limits { rpc_rate = 10 }`:                                               "limits.rpc_rate retry_max",
		`telemetry { circonus_api_app = "a" circonus_api_token = "t" }`:                        "telemetry.circonus_api_app",
		`snapshot_agent { snapshot { interval = "1h" retain = 3 } }`:                           "snapshot_agent.snapshot.interval",
	} {
		s, err := Input{Fragments: []string{`data_dir = "/d" node_name = "a" retry_join = ["127.0.0.1"]`, text}}.Load()
		if err != nil {
			t.Fatal(err)
		}
		c, err := s.File.Config()
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		var keys []string
		for _, p := range s.Missed(c) {
			keys = append(keys, strings.TrimSuffix(p.What, " is ignored"))
		}
		if got := strings.Join(keys, " "); got != want {
			t.Errorf("%s: %q are reported, want %q", text, got, want)
		}
	}
}
