// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"context"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// webService has an interval that is long enough to show if a status were lost.
const webService = `
service {
  name  = "web"
  port  = 8080
  token = %q
  check {
    http     = "http://127.0.0.1:8080/"
    interval = "10s"
    timeout  = "10s"
  }
}
`

// defineWeb serves the service web on a machine, and adds it to the agent's files.
func (m *machine) defineWeb() {
	m.t.Helper()
	var listener net.Listener
	must(m.t, m.Do(func() (err error) {
		listener, err = new(net.ListenConfig).Listen(m.t.Context(), "tcp", ":8080")
		return err
	}))
	server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	go func() { _ = server.Serve(listener) }() // until Close
	m.t.Cleanup(func() { _ = server.Close() })
	m.write("/etc/consul.d/web.hcl", fmt.Sprintf(webService, appToken))
}

// register registers a service through the API. It has a TTL check that passes for the duration, unless that is 0.
func (m *machine) register(service string, ttl time.Duration) {
	m.t.Helper()
	check := "null"
	if ttl > 0 {
		check = fmt.Sprintf(`{"TTL": %q, "Status": "passing"}`, ttl)
	}
	m.local(appToken).must(http.MethodPut, "/v1/agent/service/register", fmt.Sprintf(`{"Name": %q, "Port": 9000, "Check": %s}`, service, check))
}

// startHeartbeat registers a service with a TTL check, and keeps it passing. It never registers the service again.
func (f *fleet) startHeartbeat(m *machine, service string) {
	f.t.Helper()
	m.register(service, 30*time.Second)
	api := m.local(appToken)
	f.repeat("the heartbeat of "+service, time.Second, func(ctx context.Context) error {
		_, err := api.call(ctx, http.MethodPut, "/v1/agent/check/pass/service:"+service, "")
		return err
	})
}

// resolve returns the sorted addresses of a service. Like a stub resolver, it repeats a query once if there is no response.
func (m *machine) resolve(ctx context.Context, service string) ([]string, error) {
	query := new(dns.Msg).SetQuestion(service+".service.consul.", dns.TypeA).SetEdns0(4096, false)
	response, err := m.exchange(ctx, query)
	if err != nil {
		response, err = m.exchange(ctx, query)
	}
	if err != nil {
		return nil, err
	}
	if response.Rcode != dns.RcodeSuccess && response.Rcode != dns.RcodeNameError {
		return nil, fmt.Errorf("%s: %s", service, dns.RcodeToString[response.Rcode])
	}
	var addresses []string
	for _, record := range response.Answer {
		if a, ok := record.(*dns.A); ok {
			addresses = append(addresses, a.A.String())
		}
	}
	slices.Sort(addresses)
	return addresses, nil
}

func (m *machine) exchange(ctx context.Context, query *dns.Msg) (*dns.Msg, error) {
	conn, err := m.DialContext(ctx, "udp", m.resolver())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	client := dns.Client{Timeout: 5 * time.Second}
	response, _, err := client.ExchangeWithConnContext(ctx, query, &dns.Conn{Conn: conn})
	return response, err
}

// checkAnswer returns an error unless a service resolves to exactly the instances.
func (m *machine) checkAnswer(ctx context.Context, service string, instances []*machine) error {
	var want []string
	for _, instance := range instances {
		want = append(want, instance.Addr.String())
	}
	slices.Sort(want)
	got, err := m.resolve(ctx, service)
	if err == nil && !slices.Equal(got, want) {
		return fmt.Errorf("%s resolves to %v on %s, want %v", service, got, m.name, want)
	}
	return err
}

// awaitAnswer returns when a service resolves to exactly the instances on every client.
func (f *fleet) awaitAnswer(service string, instances ...*machine) {
	f.t.Helper()
	for _, m := range f.clients {
		eventually(f.t, func() error { return m.checkAnswer(f.t.Context(), service, instances) })
	}
}

// startResolvers makes any other answer than the instances a disruption, on every client.
func (f *fleet) startResolvers(service string, instances ...*machine) {
	f.t.Helper()
	f.awaitAnswer(service, instances...)
	for _, m := range f.clients {
		f.repeat("resolving "+service+" on "+m.name, 200*time.Millisecond, func(ctx context.Context) error { return m.checkAnswer(ctx, service, instances) })
	}
}

// greetingKey is the key that watches and templates follow.
const greetingKey = "shop/greeting"

const agentWatch = `
watches = [{
  type  = "key"
  key   = %q
  token = %q
  args  = ["sh", "-c", "cat >>%s/watched"]
}]
`

// defineWatch adds a watch to the agent's files. Like startWatch, it appends each value to the machine's file "watched".
func (m *machine) defineWatch() {
	m.write("/etc/consul.d/watch.hcl", fmt.Sprintf(agentWatch, greetingKey, appToken, home))
}

func (f *fleet) startWatch(m *machine) {
	f.keepRunning(m, "watch", fmt.Sprintf("consul watch -token %s -type key -key %s 'cat >>watched'", appToken, greetingKey))
}

// awaitWatched returns when the machine's watch has delivered a value.
func (m *machine) awaitWatched(value string) {
	m.t.Helper()
	eventually(m.t, func() error {
		watched := m.read("watched")
		if !strings.Contains(watched, base64.StdEncoding.EncodeToString([]byte(value))) {
			return fmt.Errorf("the watch on %s has not delivered %q, but:\n%s", m.name, value, watched)
		}
		return nil
	})
}
