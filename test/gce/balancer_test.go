// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/api/option"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/world"
	"github.com/holdfastdb/terraform-provider-holdfast/test/planned"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	balancerAddress = "10.150.0.200"
	healthPort      = "8502"
)

// TestLoadBalancer runs an application that writes through HAProxy, with TLS and ACLs that deny by default, while
// applies upgrade the cluster, replace every machine and remove a server. Neither HAProxy nor the application retries.
// Without drainFirst in package run, requests fail at the first restart.
func TestLoadBalancer(t *testing.T) {
	tier.Need(t, tier.Long)
	if os.Getenv(projectVariable) != "" {
		t.Skip("it needs the emulator's network")
	}
	haproxy, err := exec.LookPath("haproxy")
	if err != nil {
		t.Skip("scripts/deps.sh balancer installs HAProxy: ", err)
	}
	c := newCloud(t, ofContainers)
	config, err := os.ReadFile(filepath.Join("testdata", "balancer.tf"))
	must(t, err)
	c.tf.File(t, "main.tf", string(config))
	members := c.createGroups(t)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	must(t, err)
	c.tf.File(t, "app.csr", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: request})))
	c.tf.Apply(t)
	c.tf.RequireEmptyPlan(t)

	var out outputs
	must(t, json.Unmarshal([]byte(c.tf.Must(t, 0, "output", "-json")), &out))
	for node := range c.zones {
		if i, got := c.instance(node), out.Instances.Value[node]; got["self_link"] != i.GetSelfLink() || got["zone"] != c.zones[node] || i.GetTags().GetItems()[0] != out.Tag.Value {
			t.Errorf("node %s is exported as %v with the tag %q, and is %s with %v", node, got, out.Tag.Value, i.GetSelfLink(), i.GetTags().GetItems())
		}
	}
	c.testPassthrough(t, newApplication(t, out, key, new(net.Dialer).DialContext))

	c.startHAProxy(t, haproxy)
	c.zones["web"] = "us-east4-a"
	c.blankMachine(t, "web")
	shell := c.newShell("web")
	t.Cleanup(shell.Drop)
	delete(c.zones, "web")
	app := newApplication(t, out, key, shell.Dial)
	wait.Within(t, time.Minute, "a write through HAProxy succeeds", func() bool { return app.put(t.Context(), "first", true) == nil })
	if _, err := app.do(t.Context(), http.MethodPut, "/v1/kv/other", true); err == nil || !strings.HasPrefix(err.Error(), "403") {
		t.Errorf("a write outside of the token's policy: %v", err)
	}
	stop := app.drive(t)
	defer stop()

	rollOut := func(what, step string, times int) {
		t.Helper()
		before := app.written.Load()
		applied := c.tf.Must(t, 0, "apply", "-auto-approve", "-input=false")
		diff, _, _ := strings.Cut(applied, "\nPlan: ") // warnings repeat some steps
		if n := strings.Count(planned.Expand(diff), step+", after draining it for 3s"); n != times {
			t.Errorf("%s: the plan shows %d drains, want %d:\n%s", what, n, times, applied)
		}
		if t.Logf("%s: %d writes", what, app.written.Load()-before); t.Failed() {
			t.Fatal(c.tf.Progress())
		}
	}
	binary, err := os.ReadFile(terraform.Built(t))
	must(t, err)
	next := filepath.Join(t.TempDir(), "holdfast")
	must(t, os.WriteFile(next, append(binary, "another build"...), 0o700))
	c.configure("binary", next)
	rollOut("upgrade", "(its new binary)", 3)

	machines := map[string]uint64{}
	for node := range c.zones {
		machines[node] = c.instance(node).GetId()
	}
	c.configure("boot_disk_type", "pd-ssd")
	rollOut("replacement", "join instance group backends", 3)
	for node, id := range machines {
		if c.instance(node).GetId() == id || members(node) != 1 {
			t.Errorf("node %s was not replaced, or its group has %d members", node, members(node))
		}
	}
	c.tf.AwaitEmptyPlan(t)

	c.configure("nodes", `["a", "b"]`)
	delete(c.zones, "c")
	rollOut("removal", "delete the disks and the machine", 1)

	stop()
	listed, err := app.do(t.Context(), http.MethodGet, "/v1/kv/app/load/?keys&consistent", true)
	must(t, err)
	var keys []string
	must(t, json.Unmarshal(listed, &keys))
	if int64(len(keys)) != app.written.Load() {
		t.Errorf("%d keys exist, and %d writes were acknowledged", len(keys), app.written.Load())
	}
	t.Logf("%d writes were acknowledged", len(keys))
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ip changes the emulator's own network namespace.
func ip(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(context.WithoutCancel(t.Context()), "ip", args...).CombinedOutput(); err != nil {
		t.Fatalf("ip %v: %v: %s", args, err, out)
	}
}

// createGroups creates an empty group in each zone, as Google's provider would. The returned function counts the
// members in a node's zone.
func (c *cloud) createGroups(t *testing.T) func(node string) int32 {
	groups, err := compute.NewInstanceGroupsRESTClient(t.Context(), option.WithEndpoint(c.endpoint+emulator.AdminPath), option.WithoutAuthentication())
	must(t, err)
	for _, zone := range c.zones {
		c.done(groups.Insert(t.Context(), &computepb.InsertInstanceGroupRequest{Project: c.project, Zone: zone, InstanceGroupResource: &computepb.InstanceGroup{Name: new("backends")}}))
	}
	return func(node string) int32 {
		g, err := groups.Get(t.Context(), &computepb.GetInstanceGroupRequest{Project: c.project, Zone: c.zones[node], InstanceGroup: "backends"})
		must(t, err)
		return g.GetSize()
	}
}

// testPassthrough delivers packets for the load balancer's address to a server, as Google does. The local route, which
// the guest agent would add, appears after the engine has started.
func (c *cloud) testPassthrough(t *testing.T, app *application) {
	c.output(t, "a", "sudo ip route add local "+balancerAddress+" dev host0")
	defer c.output(t, "a", "sudo ip route del local "+balancerAddress+" dev host0")
	ip(t, "route", "add", balancerAddress, "via", c.instance("a").GetNetworkInterfaces()[0].GetNetworkIP())
	defer ip(t, "route", "del", balancerAddress)
	if err := app.put(t.Context(), "passthrough", false); err != nil {
		t.Errorf("a write at the load balancer's address: %v", err)
	}
	probe := application{client: app.client, url: "http://" + net.JoinHostPort(balancerAddress, healthPort)}
	if _, err := probe.do(t.Context(), http.MethodGet, "/_status/ready", false); err != nil {
		t.Errorf("a health check at the load balancer's address: %v", err)
	}
}

// startHAProxy runs HAProxy at the load balancer's address. It needs up to 1.5 s to notice a change of health.
func (c *cloud) startHAProxy(t *testing.T, program string) {
	config := `
global
  maxconn 100
defaults
  mode tcp
  retries 0
  timeout connect 10s
  timeout client 5m
  timeout server 5m
  timeout check 10s
listen holdfast
  bind ` + balancerAddress + `:8501
  balance roundrobin
  option httpchk GET /_status/ready
  default-server check port ` + healthPort + ` inter 500ms fall 3 rise 3
`
	for node := range c.zones {
		config += fmt.Sprintf("  server %s %s:8501\n", node, c.instance(node).GetNetworkInterfaces()[0].GetNetworkIP())
	}
	ip(t, "addr", "add", balancerAddress+"/32", "dev", world.Bridge)
	cmd := exec.CommandContext(t.Context(), program, "-db", "-f", c.tf.File(t, "haproxy.cfg", config))
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // the context has killed it
		ip(t, "addr", "del", balancerAddress+"/32", "dev", world.Bridge)
	})
}

// outputs are those of testdata/balancer.tf.
type outputs struct {
	URL, Name, CA, Certificate, Token, Tag struct{ Value string }

	Instances struct{ Value map[string]map[string]string }
}

// application is a plain HTTPS client that has Terraform's outputs and its own key.
type application struct {
	client     *http.Client
	url, token string
	written    atomic.Int64
}

func newApplication(t *testing.T, out outputs, key *ecdsa.PrivateKey, dial func(context.Context, string, string) (net.Conn, error)) *application {
	roots := x509.NewCertPool()
	certificate, _ := pem.Decode([]byte(out.Certificate.Value))
	if !roots.AppendCertsFromPEM([]byte(out.CA.Value)) || certificate == nil {
		t.Fatal("the outputs lack a certificate")
	}
	transport := &http.Transport{DialContext: dial, TLSClientConfig: &tls.Config{
		MinVersion: tls.VersionTLS13, RootCAs: roots, Certificates: []tls.Certificate{{Certificate: [][]byte{certificate.Bytes}, PrivateKey: key}},
		VerifyConnection: func(s tls.ConnectionState) error { return s.PeerCertificates[0].VerifyHostname(out.Name.Value) }, // in addition to the address
	}}
	t.Cleanup(transport.CloseIdleConnections)
	return &application{client: &http.Client{Transport: transport, Timeout: time.Minute}, url: out.URL.Value, token: out.Token.Value}
}

func (a *application) do(ctx context.Context, method, path string, keepAlive bool) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, a.url+path, http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Close = !keepAlive
	req.Header.Set("X-Consul-Token", a.token)
	resp, err := a.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return body, err
}

func (a *application) put(ctx context.Context, key string, keepAlive bool) error {
	_, err := a.do(ctx, http.MethodPut, "/v1/kv/app/"+key, keepAlive)
	return err
}

// drive starts three writers that keep their connection, one that opens one per request, and three blocking queries. Any
// failure fails the test.
func (a *application) drive(t *testing.T) (stop func()) {
	a.client.CloseIdleConnections()
	text, err := a.do(t.Context(), http.MethodGet, "/v1/kv/app/first", false)
	must(t, err)
	var first []struct{ ModifyIndex json.Number }
	must(t, json.Unmarshal(text, &first))
	var writers sync.WaitGroup
	watching, cancel := context.WithCancel(t.Context())
	for range 3 {
		writers.Go(func() {
			for watching.Err() == nil { // new connections, on which net/http repeats no request
				if _, err := a.do(watching, http.MethodGet, "/v1/kv/app/first?wait=30s&index="+first[0].ModifyIndex.String(), false); err != nil && watching.Err() == nil {
					t.Errorf("%s: blocking query: %v", time.Now().Format(time.TimeOnly), err)
					return
				}
			}
		})
	}
	for i := range 4 {
		transport := a.client.Transport.(*http.Transport).Clone()
		own := application{client: &http.Client{Transport: transport, Timeout: a.client.Timeout}, url: a.url, token: a.token}
		writers.Go(func() {
			defer transport.CloseIdleConnections()
			tick := time.NewTicker(100 * time.Millisecond)
			defer tick.Stop()
			for n := 0; ; n++ {
				if err := own.put(t.Context(), fmt.Sprintf("load/%d/%d", i, n), i > 0); err != nil {
					t.Errorf("%s: writer %d: %v", time.Now().Format(time.TimeOnly), i, err)
				} else {
					a.written.Add(1)
				}
				select {
				case <-watching.Done():
					return
				case <-tick.C:
				}
			}
		})
	}
	return sync.OnceFunc(func() {
		cancel()
		writers.Wait()
	})
}
