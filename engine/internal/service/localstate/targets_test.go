// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/probe"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// fakeNetwork resolves names from a table, and connects to an HTTP server in memory. It opens no socket.
type fakeNetwork struct {
	mu      sync.Mutex
	names   map[string]string // the IP addresses of each host, separated by spaces
	reached []string
	refuses bool
	unknown error // why the setting is not known
}

func (n *fakeNetwork) dial(_ context.Context, _, address string, permit probe.Permit) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	host, _, err := net.SplitHostPort(address)
	for text := range strings.FieldsSeq(cmp.Or(n.names[host], host)) {
		var ip netip.Addr
		if ip, err = netip.ParseAddr(text); err != nil {
			break
		}
		if err = permit(ip); err == nil {
			n.reached = append(n.reached, text)
			client, server := net.Pipe()
			go redirectOrAccept(server)
			return client, nil
		}
	}
	return nil, err
}

// redirectOrAccept redirects a request to its parameter "to", if it has one.
func redirectOrAccept(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(time.Millisecond)) // not every check speaks HTTP/1.1
	if r, err := http.ReadRequest(bufio.NewReader(conn)); err == nil && r.URL.Query().Has("to") {
		fmt.Fprintf(conn, "HTTP/1.1 307 Moved\r\nLocation: %s\r\n\r\n", r.URL.Query().Get("to"))
	} else if err == nil {
		fmt.Fprint(conn, "HTTP/1.1 200 OK\r\n\r\n")
	}
}

func (n *fakeNetwork) setting(context.Context) (bool, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.refuses, n.unknown
}

// run applies a change, lets every check run, and returns the addresses that they reached.
func (n *fakeNetwork) run(change func()) string {
	synctest.Wait()
	n.mu.Lock()
	change()
	n.reached = nil
	n.mu.Unlock()
	time.Sleep(3 * time.Second)
	n.mu.Lock()
	defer n.mu.Unlock()
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(n.reached))), " ")
}

func (n *fakeNetwork) open(t *testing.T, dir string, defined servicedef.Definitions) *Agent {
	t.Helper()
	a, err := Open(Config{Node: "n", Dir: dir, Catalog: newMemory(t), Logger: hclog.NewNullLogger(), Dial: n.dial, RefusesLinkLocal: n.setting, Definitions: defined})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Close(context.Background()) })
	return a
}

// checksOf returns a check of every kind that connects to an address.
func checksOf(host string) []servicedef.Check {
	address := net.JoinHostPort(host, "1")
	inURL := strings.Replace(address, "%", "%25", 1)
	all := []servicedef.Check{
		{HTTP: "http://" + inURL}, {HTTP: "https://user@" + inURL + "/path"}, {TCP: address}, {TCP: address, TCPUseTLS: true}, {UDP: address},
		{GRPC: address + "/service"}, {GRPC: address, GRPCUseTLS: true}, {H2PING: address}, {H2PING: address, H2PingUseTLS: new(false)},
	}
	for i := range all {
		all[i].Name, all[i].Interval = fmt.Sprint("check", i), servicedef.Duration(time.Second)
	}
	return all
}

// requireFakeNetwork stops a test before it names a forbidden address, unless every check uses the fake network.
func requireFakeNetwork(t *testing.T) {
	t.Helper()
	for _, configured := range []bool{false, true} {
		for _, d := range checksOf("127.0.0.1") {
			n := &fakeNetwork{}
			(&Agent{cfg: Config{Dial: n.dial}}).probe(t.Context(), &check{def: d, configured: configured}, nil)
			if len(n.reached) == 0 {
				t.Fatalf("%+v bypasses Config.Dial", d)
			}
		}
	}
}

func TestLinkLocalTargetIsRefusedAtRegistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requireFakeNetwork(t)
		a := (&fakeNetwork{refuses: true}).open(t, "", servicedef.Definitions{})
		for _, host := range []string{"169.254.169.254", "::ffff:169.254.169.254", "fe80::1%eth0", "fd00:ec2::254", "168.63.129.16", "100.100.100.200"} {
			for _, d := range checksOf(host) {
				service := servicedef.Service{NodeService: api.NodeService{Service: "web"}, Checks: []servicedef.Check{{TTL: d.Interval}, d}}
				for _, err := range []error{a.AddCheck(t.Context(), d, nil), a.AddService(t.Context(), service, false, nil)} {
					if _, refused := errors.AsType[*Refusal](err); !refused || !strings.Contains(err.Error(), "checks.refuse_link_local") {
						t.Errorf("%+v: %v", d, err)
					}
				}
			}
		}
		if got := a.Checks(nil); len(got) > 0 {
			t.Errorf("refused checks were registered: %v", got)
		}
	})
}

func TestLinkLocalTargetIsRefusedAtTheDial(t *testing.T) {
	for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY"} {
		t.Setenv(name, "http://127.0.0.2:1")
	}
	synctest.Test(t, func(t *testing.T) {
		requireFakeNetwork(t)
		n := &fakeNetwork{refuses: true, names: map[string]string{"app.invalid": "127.0.0.1"}}
		a := n.open(t, "", servicedef.Definitions{})
		all := checksOf("app.invalid")
		for _, to := range []string{"app.invalid", "169.254.169.254", "[fd00:ec2::254]"} {
			all = append(all, servicedef.Check{Name: "redirect to " + to, HTTP: "http://127.0.0.1:1/?to=http://" + to, Interval: all[0].Interval})
		}
		for _, d := range all {
			if err := a.AddCheck(t.Context(), d, nil); err != nil {
				t.Fatal(err)
			}
		}
		for _, resolved := range []string{"169.254.169.254", "fe80::1%eth0 ::ffff:100.100.100.200"} {
			if got := n.run(func() { n.names["app.invalid"] = resolved }); got != "127.0.0.1" {
				t.Errorf("the name resolves to %s: the checks reached %s", resolved, got)
			}
			for id, c := range a.Checks(nil) {
				if c.Status != api.HealthCritical || !strings.Contains(c.Output, "checks.refuse_link_local") {
					t.Errorf("%s is %s: %s", id, c.Status, c.Output)
				}
			}
		}
		got := n.run(func() { n.names["app.invalid"] = "fe80::1%eth0 127.0.0.1" })
		if c := a.Checks(nil)["check0"]; got != "127.0.0.1" || c.Status != api.HealthPassing {
			t.Errorf("a name with one permitted address: reached %s, %+v", got, c)
		}
	})
}

func TestStoredLinkLocalCheckFollowsTheSetting(t *testing.T) {
	const nodeLocalDNS = "169.254.20.10"
	synctest.Test(t, func(t *testing.T) {
		requireFakeNetwork(t)
		n, dir := &fakeNetwork{}, t.TempDir()+"/services"
		a := n.open(t, dir, servicedef.Definitions{})
		if err := a.AddCheck(t.Context(), checksOf(nodeLocalDNS)[0], nil); err != nil {
			t.Fatal(err)
		}
		expect := func(when string, change func(), reached, status string) {
			t.Helper()
			if got := n.run(change); got != reached || a.Checks(nil)["check0"].Status != status {
				t.Errorf("%s: reached %q, %+v", when, got, a.Checks(nil)["check0"])
			}
		}
		restart := func(defined servicedef.Definitions) {
			if err := a.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			a = n.open(t, dir, defined)
		}
		expect("in a cluster that allows it", func() {}, nodeLocalDNS, api.HealthPassing)
		restart(servicedef.Definitions{})
		expect("while the setting is unknown", func() { n.unknown = errAway }, "", api.HealthPassing)
		expect("in a cluster that refuses it", func() { n.refuses, n.unknown = true, nil }, "", api.HealthCritical)
		restart(servicedef.Definitions{})
		expect("after a restart", func() {}, "", api.HealthCritical)
		restart(servicedef.Definitions{Checks: []json.RawMessage{[]byte(`{"name": "check0", "interval": "1s", "http": "http://` + nodeLocalDNS + `"}`)}})
		expect("from a configuration file", func() {}, nodeLocalDNS, api.HealthPassing)
	})
}
