// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/store"
)

// Each case has the files that an earlier attempt to start has left in the data directory, or those of someone else.
func TestLogFileInTheDataDirectory(t *testing.T) {
	for _, tc := range []struct {
		logFile string
		files   []string
		want    error
	}{
		{"/consul.log", []string{"consul.log"}, nil},
		{"/", []string{"consul.log", "consul-1798761600000000000.log"}, nil},
		{"/logs/", []string{"logs/consul.log"}, nil},
		{"/var/log/a.txt", []string{"var/log/a-1798761600000000000.txt"}, nil},
		{"/consul.log", []string{"consul.log", "node-id"}, store.ErrForeign},
		{"/logs/", []string{"logs/raft/raft.db"}, store.ErrForeign},
		{"/raft/", []string{"raft/default/lineage.json"}, store.ErrCorrupt},
	} {
		dir := t.TempDir()
		for _, name := range tc.files {
			path := filepath.Join(dir, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		args := []string{"-data-dir", dir, "-log-file", dir + tc.logFile, "-node", "a", "-retry-join", "127.0.0.2"}
		if used := mayBeUpgraded(loadFlags(t, append(args, "-server=false")...)); tc.want == nil && used {
			t.Errorf("%s with %v: a new client node would start with a misspelled security key", tc.logFile, tc.files)
		}
		c := loadFlags(t, append(args, "-server", "-bootstrap-expect", "3")...)
		for start := range 2 { // both precede the bootstrap
			if err := checkStores(c); !errors.Is(err, tc.want) {
				t.Errorf("%s with %v: validation %d returns %v, want %v", tc.logFile, tc.files, start, err, tc.want)
			}
			cfg := nodeConfig(c, "test", hclog.NewNullLogger())
			if _, err := identify(t.Context(), c, &cfg, cfg.Logger); !errors.Is(err, tc.want) {
				t.Errorf("%s with %v: start %d returns %v, want %v", tc.logFile, tc.files, start, err, tc.want)
			}
		}
		if _, err := store.Read(dir); !errors.Is(err, tc.want) {
			t.Errorf("%s with %v: reading the store returns %v, want %v", tc.logFile, tc.files, err, tc.want)
		}
	}
}
