// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"filippo.io/age"
)

func observeStorage(l *lab) {
	const store = `wal_failover = "path=$DIR/side" stores { path = "$DIR/store" attrs = ["ssd"] } `
	e := l.newEngine().start(store + `raft_snapshot_threshold = 5 raft_snapshot_interval = "20ms" raft_trailing_logs = 2
		raft_logstore { backend = "boltdb" boltdb { no_freelist_sync = true } verification { enabled = true interval = "50ms" } }`).ready()
	writing := func(v view) view { return func() string { e.put("/v1/kv/k", "v")(); return v() } }
	e.shows("stores.path raft_logstore.backend", e.files("store/raft/default/*"), "raft.db")
	e.shows("stores.attrs", e.status, `"attrs":\["ssd"\]`)
	e.shows("wal_failover", e.files("side/*/*"), ".")
	e.shows("raft_snapshot_threshold raft_snapshot_interval", writing(e.files("store/raft/default/snapshots/*/*")), "meta.json")
	e.shows("raft_trailing_logs", writing(e.log), "compacting logs")
	e.shows("raft_logstore.verification.enabled raft_logstore.verification.interval", writing(e.status), `"ranges_verified":([3-9]|\d\d)`)
	e.stop(syscall.SIGINT)
	const freelistOfMetaPage = 48
	e.shows("raft_logstore.boltdb.no_freelist_sync", func() string {
		return fmt.Sprintf("%x", e.file("store/raft/default/raft.db")()[freelistOfMetaPage:][:8])
	}, "^f{16}")

	e.start(store + `convert_log = true raft_logstore { backend = "wal" wal { segment_size_mb = 1 } }`).ready()
	e.shows("convert_log raft_logstore.wal.segment_size_mb", e.files("store/raft/default/wal/*.wal"), fmt.Sprint(" ", 1<<20, "\n"))
	e.stop(syscall.SIGKILL)

	e.start(`stores { path = "$DIR/store" id = "0c1e2b6a-5d0f-4d8e-9d52-1f6f4c3b2a19" }`)
	e.shows("stores.id", e.log, "does not belong to this store")
}

func observeBackups(l *lab) {
	identity, err := age.GenerateX25519Identity()
	l.must(err)
	var authorization atomic.Value
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		authorization.Store(r.Header.Get("Authorization"))
		w.WriteHeader(http.StatusForbidden)
	}))
	l.Cleanup(bucket.Close)

	e := l.newEngine()
	l.must(os.Mkdir(e.expand("$DIR/backups"), 0o700))
	toFiles := `backup { destination = "file://$DIR/backups" recipients = ["` + identity.Recipient().String() + `"] interval = "10m" retain_count = 1 retain_age = "40m" }`
	e.start(toFiles).shows("backup.destination backup.recipients", e.files("backups/*.age"), `Z\.snap\.age`)
	e.stop(syscall.SIGINT)

	// The backup is replaced by three older ones.
	const layout = "20060102T150405Z"
	first, _ := filepath.Glob(e.expand("$DIR/backups/*.age"))
	if len(first) != 1 {
		l.Fatalf("backups: %v", first)
	}
	var stamps []string
	for _, ago := range []time.Duration{45 * time.Minute, 30 * time.Minute, 15 * time.Minute} {
		stamps = append(stamps, time.Now().Add(-ago).UTC().Format(layout))
		l.must(os.Link(first[0], first[0][:strings.LastIndexByte(first[0], '-')+1]+stamps[len(stamps)-1]+".snap.age"))
	}
	l.must(os.Remove(first[0]))
	e.start(toFiles).shows("backup.interval", e.log, "backup completed")
	e.shows("backup.retain_count backup.retain_age", lacks(e.files("backups/*"), stamps[1], stamps[0]), "^true")
	e.stop(syscall.SIGKILL)

	e.write("credentials", "[default]\naws_access_key_id = FROMFILE\naws_secret_access_key = secret\n")
	e.start(`backup { destination = "s3://bucket/prefix?region=test&endpoint=` + bucket.URL + `" credentials_file = "$DIR/credentials" }`)
	e.shows("backup.credentials_file", func() string { return fmt.Sprint(authorization.Load()) }, "FROMFILE")
}
