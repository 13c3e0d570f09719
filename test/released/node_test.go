// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// process is one node of a cluster.
type process struct {
	name       string
	address    string  // of its server port
	url        string  // of its HTTP API
	files      string  // directory for its configuration and log
	founder    release // its data uses only the features of this release
	partitions []string
	config     map[string]any
	ports      map[string]int // part of config
	http       *http.Client
	running    *child // nil while it is stopped
}

// newProcess configures a node without TLS. The end of the test stops it.
func newProcess(t *testing.T, founder release, name, host string, serverPort int) *process {
	t.Helper()
	ports := map[string]int{"server": serverPort, "http": freeport.GetOne(t)}
	p := &process{
		name:       name,
		address:    fmt.Sprintf("%s:%d", host, serverPort),
		url:        fmt.Sprintf("http://%s:%d", host, ports["http"]),
		files:      t.TempDir(),
		founder:    founder,
		partitions: []string{"default"},
		config:     map[string]any{"node_name": name, "bind_addr": host, "ports": ports, "leave_on_terminate": false},
		ports:      ports,
		http:       &http.Client{Timeout: time.Minute, Transport: &http.Transport{}},
	}
	t.Cleanup(func() {
		p.http.CloseIdleConnections()
		p.stop(t)
		if log := p.log(); t.Failed() {
			t.Logf("log of %s:\n%s", name, log[max(0, len(log)-3000):])
		}
	})
	return p
}

// storeIn gives a server one store, and so one partition, in each directory.
func (p *process) storeIn(dirs ...string) {
	var stores []map[string]string
	for _, dir := range dirs {
		stores = append(stores, map[string]string{"path": dir})
	}
	p.config["stores"] = stores
	p.config["raft_logstore"] = map[string]any{"wal": map[string]int{"segment_size_mb": 1}}
}

// listServers makes the node a member of the cluster of these servers.
func (p *process) listServers(servers []*process) {
	var members []map[string]string
	for _, s := range servers {
		members = append(members, map[string]string{"name": s.name, "address": s.address})
	}
	p.config["servers"] = members
	p.config["cluster"] = map[string]string{"name": "test", "id": deploymentID}
}

func (p *process) start(t *testing.T, binary string, overrides map[string]any) {
	t.Helper()
	config := maps.Clone(p.config)
	maps.Copy(config, overrides)
	text, err := json.Marshal(config)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(p.files, "engine.json")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	log, err := os.OpenFile(filepath.Join(p.files, "engine.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(binary, "engine", "-config-file="+file)
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{"HOME=" + p.files}, log, log
	p.running = startChild(t, cmd)
}

func (p *process) stop(t *testing.T) {
	t.Helper()
	if p.running == nil {
		return
	}
	if err := p.running.end(syscall.SIGTERM); err != nil {
		t.Errorf("%s: %v", p.name, err)
	}
	p.running = nil
}

func (p *process) log() string {
	b, err := os.ReadFile(filepath.Join(p.files, "engine.log"))
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// waitReady waits until the node has applied a new write in each partition.
func (p *process) waitReady(t *testing.T) {
	t.Helper()
	for _, partition := range p.partitions {
		path, value := "/v1/kv/ready?partition="+partition, time.Now().Format(time.RFC3339Nano)
		p.eventually(t, "PUT", path, value)
		cluster.Eventually(t, p.name+" to catch up", func() error {
			if r, err := p.as(t, managementToken, "GET", path+"&stale&raw", ""); err != nil || r.body == value {
				return err
			}
			return fmt.Errorf("partition %s is behind", partition)
		})
	}
}

type response struct {
	status      int
	index, body string
}

// as sends a request with a token. Any status but 200 is also returned as an error.
func (p *process) as(t *testing.T, token, method, path, body string) (response, error) {
	req, err := http.NewRequestWithContext(t.Context(), method, p.url+path, strings.NewReader(body))
	if err != nil {
		return response{}, err
	}
	req.Header.Set("X-Consul-Token", token)
	res, err := p.http.Do(req)
	if err != nil {
		return response{}, err
	}
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s %s: %s: %s", p.name, method, path, res.Status, b)
	}
	return response{res.StatusCode, res.Header.Get("X-Consul-Index"), string(b)}, err
}

// must sends a request with the management token and returns the response body.
func (p *process) must(t *testing.T, method, path, body string) string {
	t.Helper()
	r, err := p.as(t, managementToken, method, path, body)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(r.body)
}

// eventually repeats a request with the management token until it succeeds.
func (p *process) eventually(t *testing.T, method, path, body string) {
	t.Helper()
	cluster.Eventually(t, method+" "+path, func() error {
		_, err := p.as(t, managementToken, method, path, body)
		return err
	})
}

func decode[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return v
}

// create sends a request and returns the ID in its response.
func (p *process) create(t *testing.T, method, path, body string) string {
	t.Helper()
	return decode[struct{ ID string }](t, p.must(t, method, path, body)).ID
}

func (p *process) status(t *testing.T) api.NodeStores {
	t.Helper()
	return decode[api.NodeStores](t, p.must(t, "GET", "/_status/stores", ""))
}

func (p *process) level(t *testing.T, partition string) uint64 {
	t.Helper()
	return decode[api.Level](t, p.must(t, "GET", "/v1/operator/level?partition="+partition, "")).Level
}

// checkLevel checks the format level of each partition.
func (p *process) checkLevel(t *testing.T, want uint64) {
	t.Helper()
	for _, partition := range p.partitions {
		if got := p.level(t, partition); got != want {
			t.Fatalf("%s has partition %s at level %d, want %d", p.name, partition, got, want)
		}
	}
}

// raiseLevel raises each partition as far as the servers allow, and waits until that is the level want.
func (p *process) raiseLevel(t *testing.T, want uint64) {
	t.Helper()
	for _, partition := range p.partitions {
		cluster.Eventually(t, fmt.Sprintf("level %d in partition %s", want, partition), func() error {
			_, err := p.as(t, managementToken, "PUT", "/v1/operator/level?partition="+partition, "")
			if got := p.level(t, partition); got != want {
				return errors.Join(fmt.Errorf("level %d", got), err)
			}
			return nil
		})
	}
}
