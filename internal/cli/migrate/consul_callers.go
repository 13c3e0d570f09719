// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// A Caller is a client that uses Consul without a client node of Holdfast.
type Caller struct {
	// Address is its IP address as Server sees it, and so that of a load balancer.
	Address, Server string
	// Request is the kind of request, without the names of keys or any secret.
	Request string
	// Retries means that it is an agent that has sent a write which the fence has refused. It may repeat that for some seconds.
	Retries bool
}

func (c Caller) String() string { return fmt.Sprintf("%s (%s at %s)", c.Address, c.Request, c.Server) }

// maxCallers limits the callers that are recorded for one server.
const maxCallers = 1000

// Callers follows the debug log of the servers that respond, and returns who has called them meanwhile, in order. Consul logs a
// request when it ends, so a client that only waits in a blocking query may go unnoticed. It may run beside other methods.
func (f Fence) Callers(ctx context.Context, duration time.Duration) ([]Caller, error) {
	found := make([][]Caller, len(f))
	group, ctx := errgroup.WithContext(ctx)
	for i := range f {
		if f[i].Err == nil {
			group.Go(func() (err error) {
				found[i], err = f.callersOf(ctx, &f[i], duration)
				return err
			})
		}
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	all := slices.Concat(found...)
	slices.SortFunc(all, func(a, b Caller) int { return cmp.Compare(a.String(), b.String()) })
	return all, nil
}

func (f Fence) callersOf(ctx context.Context, s *FencedServer, duration time.Duration) (all []Caller, _ error) {
	elapsed := errors.New("the time has passed")
	following, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	monitor := request{method: http.MethodGet, path: "/v1/agent/monitor", query: "loglevel=debug&logjson"}
	_, err := s.client.do(following, monitor, func(dec *json.Decoder) error {
		defer time.AfterFunc(duration, func() { cancel(elapsed) }).Stop()
		for {
			var line logLine
			err := dec.Decode(&line)
			if _, otherType := errors.AsType[*json.UnmarshalTypeError](err); err != nil && !otherType { // other messages use the same names
				return transientError{err}
			}
			caller, found := line.caller(f.isServer)
			caller.Server = s.Node
			if found && len(all) < maxCallers && !slices.Contains(all, caller) {
				all = append(all, caller)
			}
		}
	})
	if errors.Is(context.Cause(following), elapsed) {
		return all, nil
	}
	return nil, fmt.Errorf("following the log of Consul's server %s: %w", s.Node, err)
}

func (f Fence) isServer(host string) bool {
	return slices.ContainsFunc(f, func(s FencedServer) bool { return s.host == host })
}

// A logLine has the fields of the three messages that show a client.
type logLine struct {
	Message string `json:"@message"`
	// An HTTP request:
	Method, URL, From string
	// A DNS query for Consul's domain:
	Name, Client string
	// A call that a rate limit has refused:
	RPC    string
	Source struct{ IP string } `json:"source_addr"`
}

// operatorPaths are the routes that return nothing that a move switches. Monitoring, backups and health checks use them.
var operatorPaths = []string{"/v1/agent/", "/v1/status/", "/v1/operator/", "/v1/snapshot"}

// caller returns the application that a line shows, if any.
func (l *logLine) caller(isServer func(host string) bool) (c Caller, found bool) {
	hostOf := func(address string) string {
		host, _, err := net.SplitHostPort(address)
		if err != nil { // a Unix socket
			return "a local program"
		}
		return host
	}
	switch l.Message {
	case "Request finished":
		path, query, _ := strings.Cut(l.URL, "?")
		parameters, _ := url.ParseQuery(query) // it returns the valid ones
		subject, isAPI := strings.CutPrefix(path, "/v1/")
		subject, _, _ = strings.Cut(subject, "/")
		harmless := slices.ContainsFunc(operatorPaths, func(prefix string) bool { return strings.HasPrefix(path, prefix) })
		return Caller{Address: hostOf(l.From), Request: l.Method + " /v1/" + subject}, isAPI && !harmless && !parameters.Has(migrateproto.OwnParameter)
	case "request served from client":
		return Caller{Address: hostOf(l.Client), Request: "DNS"}, l.Name != ""
	case "RPC exceeded allowed rate limit":
		writesKeys := l.RPC == "KVS.Apply" || l.RPC == "Txn.Apply"
		fromAgent := l.Source.IP != "" && !isServer(l.Source.IP) // a server does not repeat a call that it has refused itself
		return Caller{Address: l.Source.IP, Request: "a refused write", Retries: true}, writesKeys && fromAgent
	}
	return Caller{}, false
}
