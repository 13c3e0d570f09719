// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/logs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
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

func TestSyslog(t *testing.T) {
	c := loadFlags(t, "-data-dir", t.TempDir(), "-hcl", `enable_syslog = true syslog_facility = "LOCAL3"`)
	c.Review.Profile = profile.Consul
	to, err := readLogs(c)
	if err != nil || len(to.Syslog) != 1 {
		t.Fatalf("the sinks are %+v, %v", to, err)
	}
	socket := filepath.Join(t.TempDir(), "log")
	to.Syslog[0].Address = socket
	sinks, err := logs.Open(to, logs.Options{Level: hclog.Info, Stderr: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sinks.Close(t.Context()) }()
	sinks.Logger().Info("lost")
	if !wait.Until(time.Millisecond, time.Minute, func() bool { return len(sinks.Problems()) == 1 }) {
		t.Fatal("a missing syslog daemon is not reported")
	}
	if kind := health.KindOf(sinks.Problems()[0].Kind); !kind.Advisory() {
		t.Errorf("the kind %s degrades the status", kind)
	}

	daemon, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = daemon.Close() }()
	sinks.Logger().Info("hello")
	if err := daemon.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	want := regexp.MustCompile(`^<157>\w{3} [ \d]\d \d\d:\d\d:\d\d consul\[\d+\]: hello$`)
	for message, n := make([]byte, 4096), 0; !want.Match(message[:n]); {
		if n, _, err = daemon.ReadFrom(message); err != nil {
			t.Fatal(err)
		}
	}
}
