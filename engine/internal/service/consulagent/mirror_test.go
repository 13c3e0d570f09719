// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulagent

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// A fakeAgent serves a copy of testdata, which its test may change.
type fakeAgent struct {
	t        testing.TB
	dir      string
	services map[string]listedService
	checks   map[string]listedCheck
	writes   []string
	// intercept, if set, may respond instead, or fail the connection.
	intercept func(w http.ResponseWriter, r *http.Request) (handled bool, err error)
}

func newFakeAgent(t testing.TB) *fakeAgent {
	t.Helper()
	a := &fakeAgent{t: t, dir: t.TempDir()}
	must(t, os.CopyFS(a.dir, os.DirFS("testdata/agent")))
	must(t, json.Unmarshal(a.read("services.response"), &a.services))
	must(t, json.Unmarshal(a.read("checks.response"), &a.checks))
	return a
}

func (a *fakeAgent) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if a.intercept != nil {
		if handled, err := a.intercept(w, r); handled || err != nil {
			return w.Result(), err
		}
	}
	switch route := strings.TrimPrefix(r.URL.Path, "/v1/agent/"); route {
	case "services":
		must(a.t, json.NewEncoder(w).Encode(a.services))
	case "checks":
		must(a.t, json.NewEncoder(w).Encode(a.checks))
	default:
		a.writes = append(a.writes, route)
	}
	return w.Result(), nil
}

func (a *fakeAgent) node(edit func(*localstate.Config)) *node {
	return newNode(a.t, Config{DataDir: a.dir, Agent: &url.URL{Scheme: "http", Host: "agent"}, Transport: a}, edit)
}

func (a *fakeAgent) read(name string) []byte {
	a.t.Helper()
	b, err := os.ReadFile(filepath.Join(a.dir, name))
	must(a.t, err)
	return b
}

func (a *fakeAgent) write(name, content string) {
	a.t.Helper()
	must(a.t, os.WriteFile(filepath.Join(a.dir, name), []byte(content), 0o600))
}

// fileOf returns the name of an entry's file.
func (a *fakeAgent) fileOf(dir, id string) string {
	a.t.Helper()
	files, err := os.ReadDir(filepath.Join(a.dir, dir))
	must(a.t, err)
	for _, f := range files {
		name := filepath.Join(dir, f.Name())
		field := map[string]string{servicesDir: "ID", checksDir: "CheckID"}[dir]
		if !f.IsDir() && bytes.Contains(a.read(name), fmt.Appendf(nil, "%q:%q", field, id)) {
			return name
		}
	}
	a.t.Fatalf("%s has no file for %s", dir, id)
	return ""
}

func (a *fakeAgent) edit(dir, id, from, to string) {
	a.t.Helper()
	name := a.fileOf(dir, id)
	a.write(name, strings.Replace(string(a.read(name)), from, to, 1))
}

func (a *fakeAgent) remove(dir, id string) {
	a.t.Helper()
	must(a.t, os.Remove(filepath.Join(a.dir, a.fileOf(dir, id))))
}

func (a *fakeAgent) listService(id, kind string) {
	a.services[id] = listedService{serviceFields: serviceFields{ID: id}, Service: id, Kind: kind}
}

// respond intercepts the requests for a route.
func (a *fakeAgent) respond(route string, status int, body string) {
	a.intercept = func(w http.ResponseWriter, r *http.Request) (bool, error) {
		if r.URL.Path != "/v1/agent/"+route {
			return false, nil
		}
		http.Error(w, body, status)
		return true, nil
	}
}

func TestAdoptedDefinitions(t *testing.T) {
	a := newFakeAgent(t)
	web := a.services["web/1"]
	web.Tags = []string{"overridden"}
	a.services["web/1"] = web
	n := a.node(nil)
	n.wantProblem("")
	n.wantState(sampleState)

	registered, err := servicedef.ParseService([]byte(sampleService))
	must(t, err)
	must(t, registered.Validate(nodeName))
	registered.Tags = web.Tags
	got := n.entries()
	if s := got.Services["web/1"]; !sameJSON(s.Definition, registered.NodeService) || s.Token != serviceToken || s.Configured {
		t.Errorf("adopted %+v, want %+v with its token", s.Definition, registered.NodeService)
	}
	for _, want := range registered.Checks {
		// Consul stores the defaults of these fields.
		if want.CheckID == "h2" {
			want.H2PingUseTLS = new(true)
		}
		if want.CheckID == "tcp" {
			want.FailuresBeforeWarning = want.FailuresBeforeCritical
		}
		want.Status = ""
		if c := got.Checks[want.CheckID]; !sameJSON(c.Definition, want) || c.Token != "" {
			t.Errorf("adopted %+v, want %+v without a token", c.Definition, want)
		}
	}
	if got.Checks["own"].Token != checkToken || got.Checks["disk"].Token != "" || n.tokens.Token(acl.TokenAgent) != agentToken {
		t.Error("the token of a check or of the agent is wrong")
	}
	if !got.Services["configured"].Configured || !got.Checks["service:configured"].Configured {
		t.Error("the configured entries are not those of the node's configuration")
	}
	if out, why := got.Checks["ttl"].Output, got.Checks["_service_maintenance:resting"].Definition.Notes; out != "fine" || why != "resting" {
		t.Errorf("the output is %q, and the reason for maintenance %q", out, why)
	}
}

func TestAdoptProblems(t *testing.T) {
	const unadopted = "configured service:configured=critical"
	for name, tt := range map[string]struct {
		agent   func(*fakeAgent)
		node    func(*localstate.Config)
		problem string
		state   string
	}{
		"an undefined service": {
			agent:   func(a *fakeAgent) { a.listService("other", "") },
			problem: `the service "other" of the Consul agent is neither`, state: sampleState,
		},
		"an undefined check": {
			agent:   func(a *fakeAgent) { a.remove(checksDir, "udp") },
			problem: `the check "udp" of the Consul agent is neither`, state: sampleState,
		},
		"a damaged file": {
			agent:   func(a *fakeAgent) { a.edit(checksDir, "udp", "{", "") },
			problem: `the check "udp" of the Consul agent is neither`, state: sampleState,
		},
		"a temporary file": {
			agent: func(a *fakeAgent) {
				a.write("services/z.tmp", `{"Service": {"ID": "resting"}}`)
			},
			state: sampleState,
		},
		"a Docker check": {
			agent:   func(a *fakeAgent) { a.edit(checksDir, "script", `"DockerContainerID":""`, `"DockerContainerID":"c"`) },
			problem: `the check "script" cannot run in Holdfast (Invalid check: Docker`, state: sampleState,
		},
		"a forbidden script": {
			node:    func(c *localstate.Config) { c.Scripts = servicedef.ScriptsLocal },
			problem: `the check "script" may not run on this node`, state: sampleState,
		},
		"a proxy": {
			agent:   func(a *fakeAgent) { a.listService("proxy", "connect-proxy") },
			problem: `the service "proxy" is part of the service mesh`, state: sampleState,
		},
		"IDs that differ in case": {
			agent: func(a *fakeAgent) {
				a.listService("web/A", "")
				a.listService("web/a", "")
				a.write("services/upper", `{"Service": {"ID": "web/A", "Service": "web"}}`)
				a.write("services/lower", `{"Service": {"ID": "web/a", "Service": "web"}}`)
			},
			problem: `"web/a" differs from "web/A" only in case`, state: strings.Replace(sampleState, "web/1", "web/1 web/A", 1),
		},
		"an invalid service": {
			agent:   func(a *fakeAgent) { a.edit(servicesDir, "resting", `"Address":""`, `"Address":"0.0.0.0"`) },
			problem: `the service "resting" is not valid in Holdfast`,
			state:   without(sampleState, "resting", "_service_maintenance:resting=critical", "alias=critical"),
		},
		"another configured port": {
			node: func(c *localstate.Config) {
				c.Definitions.Services[0] = json.RawMessage(strings.Replace(sampleConfigured, "81", "82", 1))
			},
			problem: `the service "configured" has another name, address, port or tags`, state: sampleState,
		},
		"only in the node's configuration": {
			node: func(c *localstate.Config) {
				c.Definitions.Services = append(c.Definitions.Services, json.RawMessage(`{"name": "extra"}`))
			},
			problem: `the service "extra" is in the node's configuration, but`, state: sampleState,
		},
		"another node name": {
			node:    func(c *localstate.Config) { c.Node = "other" },
			problem: `named "machine", but this node "other"`, state: sampleState,
		},
		"damaged tokens": {
			agent:   func(a *fakeAgent) { a.write(tokensFile, `{"agent": "`+agentToken) },
			problem: "acl-tokens.json is damaged", state: sampleState,
		},
		"a denial": {
			agent:   func(a *fakeAgent) { a.respond("checks", http.StatusForbidden, "unknown: "+agentToken) },
			problem: "set consul_agent.token_file", state: unadopted,
		},
		"a filtered response": {
			agent: func(a *fakeAgent) {
				a.intercept = func(w http.ResponseWriter, _ *http.Request) (bool, error) {
					w.Header().Set(filteredHeader, "true")
					return false, nil
				}
			},
			problem: "hides services or checks", state: unadopted,
		},
		"another server": {
			agent:   func(a *fakeAgent) { a.respond("services", http.StatusOK, "null") },
			problem: "is not that of a Consul agent", state: unadopted,
		},
		"no data directory": {
			agent:   func(a *fakeAgent) { must(a.t, os.RemoveAll(a.dir)) },
			problem: "set consul_agent.data_dir", state: unadopted,
		},
		"an active node": {
			node:    func(c *localstate.Config) { c.Passive = false },
			problem: localstate.ErrActive.Error(), state: unadopted,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := newFakeAgent(t)
				if tt.agent != nil {
					tt.agent(a)
				}
				n := a.node(tt.node)
				n.wantProblem(tt.problem)
				time.Sleep(doubtFor)
				n.wantProblem(tt.problem)
				n.wantState(tt.state)
				if lines := strings.Count(n.log.String(), "\n"); lines > 1 {
					t.Errorf("the problem was logged %d times", lines)
				}
			})
		})
	}
}

func TestAdoptDuringChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newFakeAgent(t)
		n := a.node(nil)
		n.wantProblem("")

		// The file of a registration appears after the entry is listed.
		a.listService("late", "")
		reads := 0
		a.intercept = func(_ http.ResponseWriter, _ *http.Request) (bool, error) {
			reads++
			if reads == 3 {
				a.write("services/late", `{"Service": {"ID": "late", "Service": "late"}}`)
			}
			return false, nil
		}
		n.wantProblem("")
		withLate := strings.Replace(sampleState, "resting", "late resting", 1)
		n.wantState(withLate)

		// A reload empties the lists for a moment.
		services, checks := a.services, a.checks
		a.services, a.checks = map[string]listedService{"resting": services["resting"]}, map[string]listedCheck{}
		n.wantProblem("is in the node's configuration")
		n.wantState(withLate)
		other := a.node(nil)
		other.wantProblem("is in the node's configuration")
		other.wantState("configured service:configured=critical") // not the service without its maintenance
		a.services, a.checks = services, checks
		n.wantProblem("")

		a.write("services/late", `{"Service": {"ID": "late", "Service": "renamed"}}`)
		n.wantProblem("")
		if name := n.entries().Services["late"].Definition.Service; name != "renamed" {
			t.Errorf("after its file was replaced, the service is named %q", name)
		}

		delete(a.services, "late")
		must(t, os.Remove(filepath.Join(a.dir, "services/late")))
		n.wantProblem("")
		n.wantState(sampleState)
	})
}

func TestAdoptKeepsTokensThatTheAgentDoesNotStore(t *testing.T) {
	a := newFakeAgent(t)
	must(t, os.Remove(filepath.Join(a.dir, tokensFile)))
	n := a.node(nil)
	must(t, n.tokens.SetToken(acl.TokenDefault, serviceToken))
	n.wantProblem("")
	if n.tokens.Token(acl.TokenDefault) != serviceToken {
		t.Error("the node has lost its token")
	}
	if n.entries().Services["web/1"].Token != "" {
		t.Error("a service keeps the default token as its own")
	}
}

func TestImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // its clock is before the expiry of the results in testdata
		a := newFakeAgent(t)
		n := newNode(t, Config{DataDir: a.dir}, func(c *localstate.Config) { c.Passive = false })
		n.register(`{"Name": "resting", "Port": 1}`, "")
		must(t, n.tokens.SetToken(acl.TokenDNS, checkToken))
		a.write(tokensFile, `{"agent": "`+agentToken+`", "dns": "`+serviceToken+`"}`)
		must(t, n.Import(t.Context()))
		n.wantState("configured resting web/1 _node_maintenance=critical disk=warning grpc=critical h2=critical h2c=critical http=critical " +
			"own=critical script=critical service:configured=passing tcp=critical ttl=passing udp=critical")
		if n.tokens.Token(acl.TokenAgent) != agentToken || n.tokens.Token(acl.TokenDNS) != checkToken {
			t.Error("a token was not imported, or has replaced the node's")
		}

		for _, id := range []string{"ttl", "service:configured"} {
			must(t, n.services.Update(t.Context(), id, api.HealthWarning, "", nil))
		}
		before := n.state()
		must(t, n.Import(t.Context()))
		n.wantState(before)
		if port := n.entries().Services["resting"].Definition.Port; port != 1 {
			t.Errorf("the node's own service has the port %d", port)
		}
	})
}

func TestReturnLeavesWhatWasNotAdopted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newFakeAgent(t)
		a.edit(checksDir, "script", `"DockerContainerID":""`, `"DockerContainerID":"c"`)
		a.remove(checksDir, "udp")
		a.listService("proxy", "connect-proxy")
		a.listService("other", "")
		n := a.node(nil)
		n.wantProblem("more")
		a.checks["added"] = listedCheck{CheckID: "added", Status: api.HealthPassing}
		for _, id := range []string{"script", "udp"} {
			c := a.checks[id]
			c.Status = api.HealthWarning
			a.checks[id] = c
		}
		must(t, n.Return(t.Context()))
		if others := slices.DeleteFunc(a.writes, func(w string) bool { return strings.HasPrefix(w, "check/update/") }); !slices.Equal(others, []string{"maintenance"}) {
			t.Errorf("Return sent %q", others)
		}
	})
}

func TestReturnFailures(t *testing.T) {
	const maintenance = "service/maintenance/new"
	for name, tt := range map[string]struct {
		status    int
		body      string
		transient bool
	}{
		"a denial":       {status: http.StatusForbidden, body: "ACL not found"},
		"a bad request":  {status: http.StatusBadRequest, body: "bad"},
		"a script":       {status: http.StatusInternalServerError, body: "Scripts are disabled on this agent"},
		"a server error": {status: http.StatusInternalServerError, body: "unusable", transient: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := newFakeAgent(t)
				n := a.node(nil)
				n.wantProblem("")
				n.register(`{"Name": "new"}`, serviceToken)
				must(t, n.services.Maintain(t.Context(), "new", true, "", nil))
				a.respond(maintenance, tt.status, tt.body)
				if err := n.Return(t.Context()); (err != nil) != tt.transient {
					t.Errorf("Return returned %v", err)
				}
				time.Sleep(failFor)
				must(t, n.Return(t.Context()))
				if !slices.Contains(a.writes, "check/update/ttl") || slices.Contains(a.writes, "check/deregister/"+guardPrefix+"new") {
					t.Errorf("Return must continue, and keep the service hidden, but sent %q", a.writes)
				}
				n.wantProblem(tt.body)
			})
		})
	}
}

func TestOutageIsNeverARefusal(t *testing.T) {
	for body, status := range map[string]int{"No cluster leader": http.StatusInternalServerError, "later": http.StatusTooManyRequests} {
		synctest.Test(t, func(t *testing.T) {
			a := newFakeAgent(t)
			n := a.node(nil)
			n.wantProblem("")
			n.register(`{"Name": "new"}`, serviceToken)
			a.respond("service/register", status, body)
			for range 3 {
				if err := n.Return(t.Context()); err == nil {
					t.Errorf("Return succeeded after %q", body)
				}
				time.Sleep(retryFor)
			}
		})
	}
}

func TestRefusedServiceIsKeptAndSentAgain(t *testing.T) {
	for name, tt := range map[string]struct {
		denied     time.Duration
		registered bool // by a client meanwhile
		want       []string
	}{
		"an outdated token": {denied: time.Minute, want: []string{"service/register", "service/maintenance/new", "check/deregister/" + guardPrefix + "new"}},
		"a lasting denial":  {denied: 2 * retryFor},
		"a newer version":   {denied: time.Minute, registered: true, want: []string{"service/maintenance/new", "check/deregister/" + guardPrefix + "new"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := newFakeAgent(t)
				n := a.node(nil)
				n.wantProblem("")
				n.register(`{"Name": "new", "Check": {"TTL": "1h"}}`, serviceToken)
				must(t, n.services.Maintain(t.Context(), "new", true, "", nil))
				before := n.state()
				a.respond("service/register", http.StatusForbidden, "Permission denied")
				must(t, n.Return(t.Context()))
				for range 4 {
					time.Sleep(tt.denied / 4)
					n.wantProblem("Permission denied")
					n.wantState(before)
				}
				if tt.registered {
					a.listService("new", "")
					a.write("services/new", `{"Service": {"ID": "new", "Service": "new"}}`)
				}
				a.intercept, a.writes = nil, nil
				time.Sleep(retryInterval)
				_, err := n.Adopt(t.Context())
				if !slices.Equal(a.writes, tt.want) || (err == nil) != (tt.want != nil) {
					t.Errorf("Adopt sent %q and returned %v, want %q", a.writes, err, tt.want)
				}
			})
		})
	}
}

func TestReturnEndsWithAWriteThatChangesNothing(t *testing.T) {
	a := newFakeAgent(t)
	n := a.node(nil)
	n.wantProblem("")
	var last string
	a.intercept = func(_ http.ResponseWriter, r *http.Request) (bool, error) {
		last = r.URL.Path + " " + r.URL.Query().Get("enable")
		return false, nil
	}
	for _, enabled := range []bool{true, false} {
		must(t, n.services.Maintain(t.Context(), "", enabled, "", nil))
		if !enabled {
			delete(a.checks, localstate.MaintenanceID(""))
		}
		must(t, n.Return(t.Context()))
		if want := fmt.Sprint("/v1/agent/maintenance ", enabled); last != want {
			t.Errorf("the last request is %q, want %q", last, want)
		}
	}
}

func TestExpiryIsNotAdoptedFromAFencedAgent(t *testing.T) {
	a := newFakeAgent(t)
	n := a.node(nil)
	n.wantProblem("")
	for id, output := range map[string]string{"ttl": "TTL expired (last output before timeout follows): fine", "own": "failed"} {
		c := a.checks[id]
		c.Status, c.Output = api.HealthCritical, output
		a.checks[id] = c
	}
	n.cfg.MayBeFenced = func() bool { return true }
	n.wantProblem("")
	failed := strings.Replace(sampleState, "own=passing", "own=critical", 1)
	n.wantState(failed)
	n.cfg.MayBeFenced = nil
	n.wantProblem("")
	n.wantState(strings.Replace(failed, "ttl=passing", "ttl=critical", 1))
}

func TestStoppedAgentIsReadFromItsFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newFakeAgent(t)
		known, late := a.node(nil), a.node(nil)
		known.wantProblem("")
		for _, tt := range []struct {
			err          error
			fenced, read bool
		}{{syscall.ECONNREFUSED, false, false}, {io.ErrUnexpectedEOF, true, false}, {syscall.ECONNREFUSED, true, true}} {
			a.intercept = func(http.ResponseWriter, *http.Request) (bool, error) { return true, tt.err }
			for _, n := range []*node{known, late} {
				n.cfg.MayBeFenced = func() bool { return tt.fenced }
				if read, err := n.Adopt(t.Context()); read != tt.read || err == nil {
					t.Errorf("%+v: Adopt returned %v, %v", tt, read, err)
				}
			}
		}
		if got := known.entries().Checks["http"].Status; got != api.HealthPassing {
			t.Errorf("a check that the node knew is %s", got)
		}
		if state := late.state(); !strings.HasPrefix(state, "configured resting web/1 _node_maintenance=critical _service_maintenance:resting=critical") {
			t.Errorf("the node has %s", state)
		}
	})
}

// The fence keeps an agent from resolving a token that it has not cached, and the handover must not wait for that.
func TestAgentThatHidesItsServicesIsReadFromItsFiles(t *testing.T) {
	a := newFakeAgent(t)
	n := a.node(nil)
	n.wantProblem("")
	a.intercept = func(w http.ResponseWriter, _ *http.Request) (bool, error) {
		w.Header().Set(filteredHeader, "true")
		_, _ = io.WriteString(w, "{}")
		return true, nil
	}
	n.cfg.MayBeFenced = func() bool { return true }
	if read, err := n.Adopt(t.Context()); !read || err == nil {
		t.Errorf("Adopt returned %v, %v", read, err)
	}
	if got := n.entries().Checks["http"].Status; got != api.HealthPassing {
		t.Errorf("a check that the node knew is %s", got)
	}
}

func TestReturnWaitsForAnUnreachableAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newFakeAgent(t)
		n := a.node(nil)
		n.wantProblem("")
		a.intercept = func(_ http.ResponseWriter, r *http.Request) (bool, error) {
			if r.Method == http.MethodPut {
				return true, io.ErrUnexpectedEOF
			}
			return false, nil
		}
		for range 3 {
			if err := n.Return(t.Context()); !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("Return returned %v", err)
			}
			time.Sleep(failFor)
		}
	})
}

func TestReturnDeregistersAfterTheTokenIsDeleted(t *testing.T) {
	a := newFakeAgent(t)
	n := a.node(nil)
	n.wantProblem("")
	must(t, n.services.RemoveService(t.Context(), "resting", nil))
	a.intercept = func(w http.ResponseWriter, r *http.Request) (bool, error) {
		if r.Header.Get("X-Consul-Token") != serviceToken {
			return false, nil
		}
		http.Error(w, "ACL not found", http.StatusForbidden)
		return true, nil
	}
	must(t, n.Return(t.Context()))
	if !slices.Contains(a.writes, "service/deregister/resting") {
		t.Errorf("Return sent %q", a.writes)
	}
}

// BenchmarkAdopt measures a round without a change, with 500 services that have a check each.
func BenchmarkAdopt(b *testing.B) {
	a := newFakeAgent(b)
	service, check := string(a.read(a.fileOf(servicesDir, "web/1"))), string(a.read(a.fileOf(checksDir, "http")))
	for i := range 500 {
		id := fmt.Sprint("web-", i)
		rename := strings.NewReplacer(`"web/1"`, `"`+id+`"`, `"CheckID":"http"`, `"CheckID":"`+id+`"`)
		a.write("services/"+id, rename.Replace(service))
		a.write("checks/"+id, rename.Replace(check))
		a.services[id] = a.services["web/1"]
		a.checks[id] = listedCheck{Node: nodeName, CheckID: id, ServiceID: id, Status: api.HealthPassing}
	}
	n := a.node(nil)
	n.wantProblem("")
	for b.Loop() {
		n.wantProblem("")
	}
}
