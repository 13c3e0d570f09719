// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// TestMain runs the test binary as holdfast, so that each engine has its own signals, metrics and log.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && (os.Args[1] == "holdfast" || os.Args[1] == "consul") {
		os.Exit(cli.Run(context.Background(), os.Args[2:], cli.Env{Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv, Version: "test", Name: os.Args[1]}))
	}
	m.Run()
}

// patience is how long an observation is repeated.
const patience = 25 * time.Second

// A network gives each engine its own loopback address. All use the same ports.
type network struct {
	ports    map[string]string
	hosts    atomic.Int64
	observed sync.Map // by key
}

func newNetwork(t *testing.T) *network {
	n := &network{ports: map[string]string{}}
	for _, name := range []string{"SERVER", "HTTP", "HTTPS", "DNS", "OTHER", "WILDCARD"} {
		n.ports[name] = strconv.Itoa(freeport.GetOne(t))
	}
	return n
}

func (n *network) newHost() string { return fmt.Sprint("127.85.0.", n.hosts.Add(1)) }

// A lab is where one scenario runs.
type lab struct {
	*testing.T
	*network

	dir string
}

func (l *lab) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

// holdfast runs a command, and returns its output.
func (l *lab) holdfast(args ...string) (stdout, stderr string) {
	l.Helper()
	var out, errs bytes.Buffer
	if cli.Run(l.Context(), args, cli.Env{Stdout: &out, Stderr: &errs, Getenv: func(string) string { return "" }, Version: "test"}) != 0 {
		l.Fatalf("holdfast %v: %s%s", args, &out, &errs)
	}
	return out.String(), errs.String()
}

// An engine is a node with its own address and directory.
type engine struct {
	*lab

	ip, dir string
	consul  bool               // it runs as consul agent
	keys    []engineconfig.Key // with the verdicts of holdfast validate
	process *cluster.Process
}

func (l *lab) newEngine() *engine {
	e := &engine{lab: l, ip: l.newHost()}
	e.dir = filepath.Join(l.dir, e.ip)
	l.must(os.Mkdir(e.dir, 0o700))
	l.Cleanup(func() {
		if lines := strings.Split(e.log(), "\n"); l.Failed() {
			l.Logf("the log of %s ends:\n%s", e.ip, strings.Join(lines[max(len(lines)-8, 0):], "\n"))
		}
	})
	return e
}

// expand replaces $IP, $DIR and the names of the ports.
func (e *engine) expand(text string) string {
	return os.Expand(text, func(name string) string {
		return cmp.Or(map[string]string{"IP": e.ip, "DIR": e.dir}[name], e.ports[name], "$"+name)
	})
}

func (e *engine) write(name, text string) {
	e.Helper()
	e.must(os.WriteFile(filepath.Join(e.dir, name), []byte(e.expand(text)), 0o600))
}

// start runs the engine with a configuration, which overrides its address, its ports and its data directory.
func (e *engine) start(hcl string) *engine {
	e.Helper()
	e.write("1.hcl", `bind_addr = "$IP" data_dir = "$DIR/data" ports { server = $SERVER http = $HTTP }`)
	e.write("2.hcl", hcl)
	var report engineconfig.Report
	text, _ := e.holdfast("validate", "-json", fmt.Sprint("-consul=", e.consul), e.dir)
	e.must(json.Unmarshal([]byte(text), &report))
	e.keys = report.Keys

	self, err := os.Executable()
	e.must(err)
	argv := cluster.Holdfast{self, "holdfast"}.Engine("-config-dir", e.dir)
	if e.consul {
		argv = []string{self, "consul", "agent", "-config-dir", e.dir}
	}
	env := []string{"PATH=" + os.Getenv("PATH"), "AWS_EC2_METADATA_DISABLED=true"}
	e.process = cluster.StartProcess(e.T, argv, env, filepath.Join(e.dir, "log"))
	return e
}

func (e *engine) stop(signal syscall.Signal) {
	e.Helper()
	e.must(e.process.Exited())
	e.process.Signal(signal)
	e.awaitExit()
}

func (e *engine) awaitExit() {
	e.Helper()
	select {
	case <-e.process.Done():
	case <-time.After(patience):
		e.Fatal("the engine has not exited")
	}
}

// A view returns something that a user of a running engine can see.
type view func() string

// await repeats a view until it matches a pattern.
func (e *engine) await(v view, pattern string) {
	e.Helper()
	if got, ok := e.poll(v, pattern); !ok {
		e.Fatalf("got %s\nwant %s", got, pattern)
	}
}

func (e *engine) poll(v view, pattern string) (got string, ok bool) {
	want := regexp.MustCompile("(?s)" + e.expand(pattern))
	ok = wait.Until(25*time.Millisecond, patience, func() bool {
		got = v()
		return want.MatchString(got)
	})
	return got, ok
}

// shows checks that holdfast validate reports the keys as obeyed, and waits until the view that they affect matches the
// pattern. It records the keys as observed.
func (e *engine) shows(keys string, v view, pattern string) {
	e.Helper()
	for key := range strings.FieldsSeq(keys) {
		if !slices.ContainsFunc(e.keys, func(k engineconfig.Key) bool { return k.Name == key && k.Verdict == engineconfig.Obeyed }) {
			e.Errorf("the configuration does not set %s, or it is not obeyed", key)
		}
		e.observed.Store(key, true)
	}
	if got, ok := e.poll(v, pattern); !ok {
		e.Fatalf("%s: got %s\nwant %s", keys, got, pattern)
	}
}

// A request is sent to the engine's plain HTTP port, unless its URL has a host.
type request struct {
	method, url, body, token, host string
	tls                            *tls.Config
	timeout                        time.Duration
}

// send returns a view of the status code and the body, or of the error.
func (e *engine) send(r request) view {
	if strings.HasPrefix(r.url, "/") {
		r.url = "http://$IP:$HTTP" + r.url
	}
	return func() string {
		req, err := http.NewRequestWithContext(e.Context(), r.method, e.expand(r.url), strings.NewReader(e.expand(r.body)))
		e.must(err)
		req.Host = r.host
		req.Header.Set("X-Consul-Token", r.token)
		client := http.Client{Timeout: cmp.Or(r.timeout, patience), Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: r.tls}}
		resp, err := client.Do(req)
		if err != nil {
			return err.Error()
		}
		defer func() { _ = resp.Body.Close() }()
		body, _ := io.ReadAll(resp.Body)
		return fmt.Sprint(resp.StatusCode, " ", string(body))
	}
}

func (e *engine) get(url string) view { return e.send(request{url: url}) }

func (e *engine) put(url, body string) view {
	return e.send(request{method: http.MethodPut, url: url, body: body})
}

// ready waits until the engine can serve.
func (e *engine) ready() *engine {
	e.Helper()
	e.await(e.get("/_status/ready"), "^200")
	return e
}

func (e *engine) status() string { return e.get("/_status/stores")() }

func (e *engine) log() string { return e.file("log")() }

// files returns a view of the names and sizes of the files that match a pattern in the engine's directory.
func (e *engine) files(pattern string) view {
	return func() (list string) {
		names, _ := filepath.Glob(filepath.Join(e.dir, pattern))
		for _, name := range names {
			if info, err := os.Stat(name); err == nil {
				list += fmt.Sprintln(filepath.Base(name), info.Size())
			}
		}
		return list
	}
}

func (e *engine) file(name string) view {
	return func() string {
		text, _ := os.ReadFile(filepath.Join(e.dir, name))
		return string(text)
	}
}

func (e *engine) dial(address string) net.Conn {
	e.Helper()
	conn, err := net.Dial("tcp", e.expand(address))
	e.must(err)
	e.Cleanup(func() { _ = conn.Close() })
	return conn
}

// lacks returns a view that is "true" if the text of v contains the argument has and does not contain the argument
// missing.
func lacks(v view, has, missing string) view {
	return func() string {
		if text := v(); !strings.Contains(text, has) || strings.Contains(text, missing) {
			return "false: " + text
		}
		return "true"
	}
}

func deadline() time.Time { return time.Now().Add(patience) }
