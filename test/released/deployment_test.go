// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package released

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

const (
	deploymentID = "5f1d3c52-0000-4000-8000-000000000002"
	// deploymentHost is not 127.0.0.1 because recorded nodes remember ports that other tests may be using there.
	deploymentHost  = "127.0.0.73"
	managementToken = "00000000-0000-4000-8000-00000000000a"
)

// deployment is a cluster of processes with mutual TLS, two partitions and a client node. It uses only configuration
// files, the command line and HTTP, so it can run any version.
type deployment struct {
	dir     string
	servers []*process
	client  *process
}

// process is one node of a deployment.
type process struct {
	name, url string
	files     string // directory for its configuration and log
	binary    string // of its latest start
	config    map[string]any
	http      *http.Client
	terminate func() error // nil while it is stopped
}

// newDeployment configures the nodes and has binary issue their certificates. Their data is in dir/data.
func newDeployment(t *testing.T, binary string, servers ...string) *deployment {
	t.Helper()
	d := &deployment{dir: t.TempDir()}
	certs := filepath.Join(d.dir, "certs")
	cert := func(args ...string) {
		if code, out := (program{path: binary, dir: d.dir}).run(t, append(append([]string{"cert"}, args...), "--certs-dir="+certs)...); code != 0 {
			t.Fatalf("holdfast cert %v: %s", args, out)
		}
	}
	cert("create-ca", "--cluster-id="+deploymentID)
	cert("create-client", "test")
	client := httpsClient(t, certs)
	add := func(name string) (p *process, address string) {
		cert("create-node", name, deploymentHost, "--overwrite")
		ports := freeport.GetN(t, 3)
		p = &process{name: name, url: fmt.Sprintf("https://%s:%d", deploymentHost, ports[2]), files: t.TempDir(), http: client}
		if err := os.Mkdir(filepath.Join(certs, name), 0o700); err != nil {
			t.Fatal(err)
		}
		for _, file := range []string{"node.crt", "node.key"} {
			if err := os.Rename(filepath.Join(certs, file), filepath.Join(certs, name, file)); err != nil {
				t.Fatal(err)
			}
		}
		p.config = map[string]any{
			"node_name": name, "cluster": map[string]string{"name": "test", "id": deploymentID}, "bind_addr": deploymentHost,
			"ports":     map[string]int{"server": ports[0], "http": ports[1], "https": ports[2]},
			"certs_dir": filepath.Join(certs, name), "ca_file": filepath.Join(certs, "ca.crt"), "leave_on_terminate": false,
		}
		t.Cleanup(func() {
			p.stop(t)
			if log := p.log(); t.Failed() {
				t.Logf("log of %s:\n%s", name, log[max(0, len(log)-3000):])
			}
		})
		return p, fmt.Sprintf("%s:%d", deploymentHost, ports[0])
	}
	var members []map[string]string
	for _, name := range servers {
		p, address := add(name)
		data := filepath.Join(d.dir, "data", name)
		p.config["stores"] = []map[string]string{{"path": data + "1"}, {"path": data + "2"}}
		p.config["raft_logstore"] = map[string]any{"wal": map[string]int{"segment_size_mb": 1}}
		if hasLevel11() {
			p.config["limits"] = map[string]int{"kv_max_value_size": len(largeValue)}
		}
		d.servers, members = append(d.servers, p), append(members, map[string]string{"name": name, "address": address})
	}
	d.client, _ = add("web")
	d.client.config["server"], d.client.config["data_dir"] = false, filepath.Join(d.dir, "data", "web")
	for _, p := range d.nodes() {
		p.config["servers"] = members
	}
	return d
}

func httpsClient(t *testing.T, certs string) *http.Client {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(filepath.Join(certs, "client.test.crt"), filepath.Join(certs, "client.test.key"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	if ca, err := os.ReadFile(filepath.Join(certs, "ca.crt")); err != nil || !roots.AppendCertsFromPEM(ca) {
		t.Fatalf("reading ca.crt: %v", err)
	}
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}}}
	t.Cleanup(client.CloseIdleConnections)
	return client
}

func (d *deployment) nodes() []*process { return append(append([]*process{}, d.servers...), d.client) }

// start starts every node and waits until all serve requests.
func (d *deployment) start(t *testing.T, binary string, overrides map[string]any) {
	t.Helper()
	for _, p := range d.servers {
		p.start(t, binary, overrides)
	}
	for _, p := range d.servers {
		p.waitReady(t)
	}
	d.client.start(t, binary, nil)
	d.client.waitReady(t)
}

func (d *deployment) stop(t *testing.T) {
	t.Helper()
	d.client.stop(t)
	for _, p := range d.servers {
		p.stop(t)
	}
}

// denyByDefault enables ACLs and creates managementToken.
func (d *deployment) denyByDefault(t *testing.T) {
	t.Helper()
	p := d.servers[0]
	p.eventually(t, "PUT", "/v1/operator/settings", `{"settings": {"acl.enabled": "true"}}`)
	cluster.Eventually(t, "the ACL bootstrap", func() error {
		_, err := p.as(t, "", "PUT", "/v1/acl/bootstrap", `{"BootstrapSecret": "`+managementToken+`"}`)
		return err
	})
	p.eventually(t, "PUT", "/v1/operator/settings", `{"settings": {"acl.default_policy": "deny"}}`)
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
	p.binary = binary
	p.terminate = startProcess(t, cmd)
}

func (p *process) stop(t *testing.T) {
	t.Helper()
	if p.terminate == nil {
		return
	}
	if err := p.terminate(); err != nil {
		t.Errorf("%s: %v", p.name, err)
	}
	p.terminate = nil
}

func (p *process) log() string {
	b, err := os.ReadFile(filepath.Join(p.files, "engine.log"))
	if err != nil {
		return err.Error()
	}
	return string(b)
}

var partitions = []string{"default", "p2"}

// waitReady waits until the node has applied a new write in each partition.
func (p *process) waitReady(t *testing.T) {
	t.Helper()
	for _, partition := range partitions {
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
