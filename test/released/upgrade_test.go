// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package released

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// server is an engine of a cluster that is upgraded.
type server struct {
	name, http string
	args       []string
	log        syncedBuffer
	terminate  func() error
}

// syncedBuffer collects the output of a process. It is safe for concurrent use.
type syncedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *syncedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *syncedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

func (s *server) start(t *testing.T, program string) {
	t.Helper()
	cmd := exec.Command(program, s.args...)
	cmd.Stdout, cmd.Stderr = &s.log, &s.log
	s.terminate = startProcess(t, cmd)
}

// end stops the server if it is running, and returns its exit error.
func (s *server) end() error {
	if s.terminate == nil {
		return nil
	}
	defer func() { s.terminate = nil }()
	return s.terminate()
}

// change restarts a server with another binary, and waits until it has a leader and has caught up.
func (s *server) change(t *testing.T, program string) {
	t.Helper()
	if err := s.end(); err != nil {
		t.Fatalf("%s: %v\n%s", s.name, err, s.log.String())
	}
	s.start(t, program)
	c := s.client(t)
	defer c.Close()
	cluster.Eventually(t, s.name+" to serve", func() error {
		st, err := c.Stores(t.Context())
		if err != nil {
			return err
		}
		p := st.Stores[0].Partitions[0]
		if p.Leader == "" || p.Waiting != "" || p.AppliedIndex < p.CommitIndex {
			return fmt.Errorf("%+v", p)
		}
		return nil
	})
}

func (s *server) client(t *testing.T) *api.Client {
	t.Helper()
	c, err := api.New(api.Config{Addresses: []string{s.http}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// knowsServers checks an upgraded server while the others run the first release, which does not report server health.
// The upgraded server must still list all members, and must reject catalog requests with an error that mentions the
// older version.
func (s *server) knowsServers(t *testing.T) {
	t.Helper()
	get := func(path string) (int, string) {
		t.Helper()
		resp, err := http.Get("http://" + s.http + path)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()
		b, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, string(b)
	}
	if status, text := get("/v1/agent/members"); status != http.StatusOK || strings.Count(text, `"Status":1`) != 3 {
		t.Errorf("members: %d %s", status, text)
	}
	began := time.Now()
	if status, text := get("/v1/catalog/nodes"); status != http.StatusConflict || !strings.Contains(text, "runs an older version") {
		t.Errorf("nodes, after %v: %d %s", time.Since(began), status, text)
	}
}

// TestUpgrade upgrades a cluster from the released binary under write load, one server at a time, and rolls one server
// back and forward again. Until the level is raised, every server can read what the others write and can be rolled
// back.
//
//holdfast:suite testupgrade
func TestUpgrade(t *testing.T) {
	before, now := os.Getenv("HOLDFAST_RELEASED_BINARY"), os.Getenv("HOLDFAST_BINARY")
	switch {
	case before == "":
		t.Skip("requires HOLDFAST_RELEASED_BINARY: run make testupgrade")
	case *release == firstRelease:
		upgradeFirstRelease(t, before, now)
	default:
		upgradeDeployment(t, before, now)
	}
}

func upgradeFirstRelease(t *testing.T, before, now string) {
	dir := t.TempDir()
	ports := freeport.GetN(t, 6)
	var join, addresses []string
	for i, name := range []string{"a", "b", "c"} {
		join = append(join, fmt.Sprintf("%s=127.0.0.1:%d", name, ports[i]))
	}
	var servers []*server
	for i, name := range []string{"a", "b", "c"} {
		s := &server{name: name, http: fmt.Sprintf("127.0.0.1:%d", ports[3+i])}
		s.args = []string{"start", "--store=path=" + filepath.Join(dir, name), fmt.Sprintf("--listen-addr=127.0.0.1:%d", ports[i]), "--http-addr=" + s.http,
			"--join=" + strings.Join(join, ",")}
		s.start(t, before)
		servers, addresses = append(servers, s), append(addresses, s.http)
	}
	t.Cleanup(func() {
		for _, s := range servers {
			_ = s.end() // the test has already checked the relevant exits
		}
	})
	all, err := api.New(api.Config{Addresses: addresses})
	if err != nil {
		t.Fatal(err)
	}
	defer all.Close()
	cluster.Eventually(t, "a leader", func() error { return all.Put(t.Context(), "k", []byte("v"), api.Write{}) })

	acknowledged, stop := []string{}, make(chan struct{})
	var writing sync.WaitGroup
	writing.Go(func() {
		for i := 0; ; i++ {
			key := fmt.Sprint("w/", i)
			switch err := all.Put(t.Context(), key, []byte(key), api.Write{}); {
			case err == nil:
				acknowledged = append(acknowledged, key)
			case !errors.Is(err, api.ErrOutcomeUnknown): // the released binary drops client connections when it stops
				t.Errorf("%s: %v", key, err)
			}
			if i%10 == 0 {
				key := fmt.Sprint("deleted/", i)
				for _, err := range []error{all.Put(t.Context(), key, nil, api.Write{}), all.Delete(t.Context(), key, api.Write{})} {
					if err != nil && !errors.Is(err, api.ErrOutcomeUnknown) {
						t.Errorf("%s: %v", key, err)
					}
				}
			}
			select {
			case <-stop:
				return
			case <-t.Context().Done(): // the test failed
				return
			case <-time.After(5 * time.Millisecond):
			}
		}
	})
	for i, s := range servers {
		s.change(t, now)
		if i == 0 {
			s.knowsServers(t)
		}
	}
	servers[1].change(t, before) // roll back
	servers[1].change(t, now)
	waitEqualHashes(t, servers)
	level, err := all.Level(t.Context(), "")
	if err != nil || level.Level != 1 || level.Known < 2 {
		t.Errorf("the level before it is raised: %+v, %v", level, err)
	}
	cluster.Eventually(t, "the level to be raised", func() error { return all.RaiseLevel(t.Context(), "") })
	interval := "1s"
	cluster.Eventually(t, "a shorter hash interval", func() error { return all.SetSettings(t.Context(), map[string]*string{hashInterval: &interval}) })
	for _, s := range servers { // a restart must be able to read the new formats
		s.change(t, now)
	}
	close(stop)
	writing.Wait()
	keys, _, err := all.Keys(t.Context(), "w/", "", api.Read{Consistency: api.Consistent})
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range acknowledged {
		if !slices.Contains(keys, key) {
			t.Errorf("the acknowledged key %s is missing", key)
		}
	}
	t.Logf("%d writes were acknowledged", len(acknowledged))

	// A rollback is no longer possible. The released binary must report that and leave the data unchanged.
	if err := servers[2].end(); err != nil {
		t.Fatal(err)
	}
	servers[2].start(t, before)
	cluster.Eventually(t, "a refusal", func() error {
		if !strings.Contains(servers[2].log.String(), "newer version") {
			return errors.New("the log does not mention a newer version")
		}
		return nil
	})
	_ = servers[2].end() // it has already exited
	servers[2].change(t, now)
	waitEqualHashes(t, servers)
}
