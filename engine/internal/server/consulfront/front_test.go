// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

const (
	key      = "/v1/kv/k"
	register = "/v1/agent/service/register"
)

func TestSwitchAndReturn(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.is(m.call("PUT", key, "1"), "200 agent")
		m.expect("agent applies 1")

		m.step(switching)
		write := m.call("PUT", key, "2")
		m.is(write, waiting)
		m.is(m.call("GET", key, ""), "200 agent")
		adopts := m.now().adopts
		m.step(switched)
		m.is(write, "200 node")
		m.expectInAnyOrder("opened", "passive false", "node applies 2")
		pass(time.Minute)
		if n := m.now().adopts - adopts; n != 1 {
			m.t.Errorf("%d calls of Adopt since the switch, want the last one", n)
		}

		m.step(returning)
		write = m.call("PUT", key, "3")
		m.is(m.call("PUT", renewPath+"s", ""), "200 node")
		pass(roundInterval + time.Second)
		m.is(write, waiting)
		m.expect("returned", "returned")
		m.step(preparing)
		m.is(write, "200 agent")
		m.expect("returned", "passive true", "agent applies 3")

		m.step(switched)
		m.step(finalized)
		served := func(c migrateproto.Cluster) map[string]string {
			return map[string]string{migrateproto.MetaServedBy: string(c)}
		}
		want := []map[string]string{served(consul), served(holdfast), served(consul), served(holdfast), {}}
		if d := cmp.Diff(want, m.now().reports); d != "" {
			m.t.Errorf("reports (-want +got):\n%s", d)
		}
		if needed, err := Needed(m.dir); needed || err != nil {
			m.t.Errorf("after the move: needed %v, %v", needed, err)
		}
	})
}

func TestInterruptedSwitchReleasesWrites(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.step(switching)
		write := m.call("PUT", key, "1")
		pass(testHold - time.Second)
		m.is(write, waiting)
		pass(time.Second)
		m.is(write, "200 agent")
	})
}

func TestRefusedWriteIsAppliedOnce(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.set(func(w *world) { w.fenced = true })
		write := m.call("PUT", key, "1")
		pass(20 * time.Second)
		m.is(write, waiting)
		m.step(switched)
		m.is(write, "200 node")

		m.set(func(w *world) { w.closed = true })
		write = m.call("PUT", key, "2")
		read := m.call("GET", key, "")
		m.is(write, waiting)
		m.set(func(w *world) { w.closed = false })
		pass(time.Second)
		m.is(write, "200 node")
		m.is(read, "200 node")
		m.expectInAnyOrder("opened", "passive false", "node applies 1", "node applies 2")
	})
}

func TestHeldWriteEnds(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.set(func(w *world) { w.fenced = true })
		write := m.call("PUT", key, "expires")
		pass(holdLimit + time.Second)
		m.is(write, "503 "+fenceText)
		m.is(m.call("PUT", key, strings.Repeat("x", maxKeptBytes+1)), "503 "+fenceText)

		m.step(switching)
		ctx, cancel := context.WithCancel(m.t.Context())
		abandoned := m.callWith(ctx, "PUT", key, "abandoned")
		cancel()
		m.is(abandoned, "Put")
		m.step(switched)
		m.step(returning)
		write = m.call("PUT", key, "drained")
		m.drain()
		m.is(write, "503 "+textHeld)
		m.expect("opened", "passive false", "returned")
	})
	if !migrateproto.IsFenceRefusal(http.StatusServiceUnavailable, textHeld) {
		t.Error("the node's refusal does not look like Consul's")
	}
}

func TestWriteWithUnknownOutcomeIsNotRepeated(t *testing.T) {
	for want, respond := range map[string]func(http.ResponseWriter){
		"502 the outcome of the write is unknown": func(http.ResponseWriter) { panic(http.ErrAbortHandler) },
		"503 unavailable":                         func(w http.ResponseWriter) { http.Error(w, "unavailable", http.StatusServiceUnavailable) },
		"200 late":                                func(w http.ResponseWriter) { _, _ = io.WriteString(w, "late") },
	} {
		onMachine(t, func(m *machine) {
			m.is(m.call("GET", key, ""), "200 agent") // http.Transport repeats some requests on a connection that it has used before
			m.set(func(w *world) {
				w.onAgent = func(w http.ResponseWriter, r *http.Request) {
					_, _ = io.Copy(io.Discard, r.Body)
					m.note("agent receives")
					time.Sleep(3 * time.Second)
					respond(w)
				}
			})
			write := m.call("PUT", key, "1")
			m.step(switched)
			m.is(write, waiting)
			pass(time.Minute)
			m.is(write, want)
			m.expect("agent receives", "opened", "passive false")
		})
	}
}

// The way back lifts the fence once every node reports the switch, and Consul would then apply a write that it still retries.
func TestSwitchIsNotReportedWhileConsulHasAWrite(t *testing.T) {
	for _, c := range []struct {
		method, path string
		want         migrateproto.Cluster
	}{
		{"PUT", key, ""},
		{"DELETE", key, ""},
		{"PUT", renewPath + "s", ""},
		{"GET", key, holdfast},
	} {
		t.Run(c.method+" "+c.path, func(t *testing.T) {
			onMachine(t, func(m *machine) {
				const retryTime = 14 * time.Second
				expectReport := func(want migrateproto.Cluster) {
					m.t.Helper()
					reports := m.now().reports
					if got := reports[len(reports)-1][migrateproto.MetaServedBy]; got != string(want) {
						m.t.Errorf("the node reports that it is served by %q, want %q", got, want)
					}
				}
				m.set(func(w *world) {
					w.onAgent = func(w http.ResponseWriter, _ *http.Request) {
						time.Sleep(retryTime)
						http.Error(w, fenceText, http.StatusServiceUnavailable)
					}
				})
				request := m.call(c.method, c.path, "")
				pass(roundInterval)
				expectReport(consul)

				m.step(switched)
				pass(retryTime / 2)
				expectReport(c.want)

				pass(retryTime)
				m.is(request, "200 node")
				expectReport(holdfast)
			})
		})
	}
}

// The agent keeps retrying a write whose client has timed out.
func TestAbandonedWriteIsOutstanding(t *testing.T) {
	const retryTime = 14 * time.Second
	abandon := func(m *machine) {
		m.set(func(w *world) {
			w.onAgent = func(w http.ResponseWriter, r *http.Request) {
				time.Sleep(retryTime)
				m.serveAs("agent", w, r)
			}
		})
		ctx, cancel := context.WithCancel(m.t.Context())
		write := m.callWith(ctx, "PUT", key, "old")
		cancel()
		m.is(write, "Put")
		m.set(func(w *world) { w.onAgent = nil })
	}
	onMachine(t, func(m *machine) {
		abandon(m)
		m.step(switched)
		m.is(m.call("PUT", key, "new"), "200 node")
		for _, want := range []migrateproto.Cluster{"", holdfast} {
			pass(retryTime - time.Second)
			reports := m.now().reports
			if got := reports[len(reports)-1][migrateproto.MetaServedBy]; got != string(want) {
				m.t.Errorf("the node reports that it is served by %q, want %q", got, want)
			}
		}
	})
	onMachine(t, func(m *machine) {
		abandon(m)
		later := m.call("PUT", key, "new")
		txn := m.call("PUT", txnPath, "")
		m.is(txn, waiting)
		m.is(m.call("PUT", "/v1/kv/other", "other"), "200 agent")
		pass(2 * retryTime)
		m.is(later, "200 agent")
		m.expect("agent applies other", "agent applies old", "agent applies new")
	})
}

func TestFencedReadWaitsForTheSwitch(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.set(func(w *world) {
			w.onAgent = func(w http.ResponseWriter, _ *http.Request) { http.Error(w, fenceText, http.StatusTooManyRequests) }
		})
		m.is(m.call("GET", key, ""), "429")
		m.step(switching)
		read := m.call("GET", key, "")
		pass(2 * testHold)
		m.is(read, waiting)
		m.step(switched)
		m.is(read, "200 node")
	})
}

func TestHandoverWaitsForRegistrations(t *testing.T) {
	onMachine(t, func(m *machine) {
		registration := m.call("PUT", register+"?wait=500ms", "1")
		m.step(switched)
		m.expect("agent applies 1", "opened")
		pass(500 * time.Millisecond)
		m.is(registration, "200 agent")
		m.expect("passive false")

		registration = m.call("PUT", register+"?wait=500ms", "2")
		m.step(preparing)
		m.expect("node applies 2")
		pass(500 * time.Millisecond)
		m.is(registration, "200 node")
		m.expect("returned", "passive true")
	})
}

func TestHangingAgentDoesNotBlockSwitch(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.set(func(w *world) { w.hangs = true })
		pass(roundInterval)
		m.step(switched)
		write := m.call("PUT", register, "1")
		pass(handoverTime)
		m.is(write, "200 node")

		m.step(preparing)
		write = m.call("PUT", key, "2")
		m.is(write, waiting)
		pass(returnPatience)
		m.is(write, "200 agent")
	})
}

func TestHeartbeatsFollowTheOwner(t *testing.T) {
	const beat = "/v1/agent/check/pass/vault"
	onMachine(t, func(m *machine) {
		m.step(switching)
		m.is(m.call("PUT", beat, ""), "200 agent")
		m.set(func(w *world) {
			w.onAgent = func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
		})
		slow := m.call("PUT", beat, "")
		m.is(slow, waiting)
		m.step(switched)
		m.is(slow, "200 node")
		m.step(returning)
		m.is(m.call("PUT", beat, ""), "200 node")
	})
}

func TestTakeoverWaitsForASlowAgent(t *testing.T) {
	const slow = 7 * time.Second
	onMachine(t, func(m *machine) {
		m.set(func(w *world) { w.adoptTime = slow })
		maintenance := m.call("PUT", "/v1/agent/maintenance?wait="+slow.String(), "")
		m.step(switched)
		m.is(m.call("PUT", key, ""), "200 node")
		pass(slow)
		m.is(maintenance, "200 agent")
		pass(slow - time.Second)
		m.expect("opened")
		pass(slow)
		m.expect("passive false")
	})
}

func TestNoTakeoverBeforeTheAgentWasRead(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.stop()
		m.set(func(w *world) { w.adoptErr = errors.New("unreadable") })
		m.step(switched)
		m.start()
		registration := m.call("PUT", register, "")
		m.is(m.call("PUT", key, ""), "200 node")
		m.is(m.call("PUT", renewPath+"s", ""), "200 node")
		m.is(m.call("GET", "/v1/agent/self", ""), "200 node")
		pass(holdLimit / 2)
		m.is(registration, waiting)
		m.expect("opened")
		reports := m.now().reports
		if got := reports[len(reports)-1][migrateproto.MetaProblem]; got != "unreadable" {
			m.t.Errorf("the reported problem is %q", got)
		}
		m.set(func(w *world) { w.adoptErr = nil })
		pass(roundInterval)
		m.is(registration, "200 node")
	})
}

func TestBlockedQueriesMove(t *testing.T) {
	onMachine(t, func(m *machine) {
		query := m.call("GET", key+"?index=5&wait=4m", "")
		pass(time.Minute)
		m.step(switching)
		m.expect()
		m.step(switched)
		m.takeEvents()
		pass(time.Minute)
		m.step(returning)
		m.expect("returned")
		m.step(preparing)
		if events := strings.Join(m.takeEvents(), ","); !strings.Contains(events, "node is canceled") {
			m.t.Errorf("the query stays with the node: %s", events)
		}
		pass(2*time.Minute - time.Second)
		m.is(query, waiting)
		pass(time.Second)
		m.is(query, "200 agent")
	})
}

func TestBlockedQueryOutlastsWriteTimeoutUntilDrain(t *testing.T) {
	onMachine(t, func(m *machine) {
		query := m.call("GET", key+"?index=5&wait=10m", "")
		pass(10 * time.Minute)
		m.is(query, "200 agent")
		query = m.call("GET", key+"?index=5&wait=10m", "")
		m.drain()
		pass(time.Millisecond)
		m.is(query, "200 agent")
	})
}

func TestRestartWithoutServers(t *testing.T) {
	for _, c := range []struct {
		phase       migrateproto.Phase
		read, write string
	}{
		{migrateproto.NoMove, "200 agent", "200 agent"},
		{preparing, "200 agent", "200 agent"},
		{switching, "200 agent", waiting},
		{switched, "200 node", "200 node"},
		{returning, "200 node", waiting},
		{finalized, "200 node", "200 node"},
	} {
		t.Run(string(c.phase), func(t *testing.T) {
			onMachine(t, func(m *machine) {
				m.step(c.phase)
				m.stop()
				m.set(func(w *world) { w.cutOff, w.adopts = true, 0 })
				m.start()
				m.is(m.call("GET", key, ""), c.read)
				m.is(m.call("PUT", key, "1"), c.write)
				want := c.phase.ServedByConsul()
				if adopts := m.now().adopts > 0; adopts != want || m.front.Mirrors() != want {
					m.t.Errorf("adopts: %v, mirrors: %v, want %v", adopts, m.front.Mirrors(), want)
				}
			})
		})
	}
}

func TestOutdatedAndUnknownMovesAreIgnored(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.step(switched)
		for _, move := range []migrateproto.Move{{}, {Phase: preparing, Revision: 1}, {Phase: "future", Revision: 9}} {
			m.set(func(w *world) { w.move = move })
			pass(time.Minute)
			if s := m.front.situation(); s.phase != switched {
				m.t.Errorf("after %+v, the phase is %q", move, s.phase)
			}
		}
	})
}

func TestNoMirroringBeforeReturn(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.step(switched)
		m.set(func(w *world) { w.returnErr, w.adopts = errors.New("the agent refuses"), 0 })
		m.step(preparing)
		m.stop()
		m.start()
		registration := m.call("PUT", register, "service")
		m.is(m.call("PUT", key, "key"), "200 agent")
		pass(20 * time.Second)
		m.is(registration, waiting)
		w := m.now()
		want := map[string]string{migrateproto.MetaServedBy: "holdfast", migrateproto.MetaProblem: "the agent refuses"}
		if d := cmp.Diff(want, w.reports[len(w.reports)-1]); d != "" || w.adopts > 0 {
			m.t.Errorf("%d calls of Adopt, and the report (-want +got):\n%s", w.adopts, d)
		}
		m.takeEvents()
		m.set(func(w *world) { w.returnErr = nil })
		pass(2 * roundInterval)
		m.is(registration, "200 agent")
		m.expect("returned", "passive true", "agent applies service")
		if m.now().adopts == 0 {
			m.t.Error("mirroring has not resumed")
		}
	})
}

func TestMissedSwitch(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.set(func(w *world) { w.cutOff = true })
		query := m.call("GET", key+"?index=5&wait=10m", "")
		pass(time.Minute)
		m.is(query, waiting)
		if _, err := m.front.Forwarding(); err != nil {
			m.t.Errorf("without a fence: %v", err)
		}

		m.step(switched)
		pass(contactInterval)
		m.is(query, "503 no Holdfast server")
		m.is(m.call("GET", key, ""), "503 no Holdfast server")
		m.is(m.call("GET", "/_status/stores", ""), "200 node")
		if p := m.front.Problems(); len(p) != 1 || !p[0].Failing {
			m.t.Errorf("problems: %v", p)
		}

		m.set(func(w *world) { w.fenced = false })
		pass(contactInterval)
		m.is(m.call("GET", key, ""), "200 agent")
		m.set(func(w *world) { w.fenced = true })
		pass(contactInterval)
		m.set(func(w *world) { w.cutOff = false })
		m.is(m.call("GET", key, ""), "200 node")
	})
}

func TestFenceAloneDoesNotFailReads(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.set(func(w *world) { w.fenced = true })
		pass(5 * time.Minute)
		m.set(func(w *world) { w.cutOff = true })
		pass(absenceLimit - contactInterval)
		m.is(m.call("GET", key, ""), "200 agent")
		pass(contactInterval)
		m.is(m.call("GET", key, ""), "503")
		m.set(func(w *world) { w.cutOff = false })
		m.is(m.call("GET", key, ""), "200 agent")
	})
}

func TestRegistrationsAreAdoptedTogether(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.set(func(w *world) { w.adopts = 0 })
		for range 20 {
			m.is(m.call("PUT", register, ""), "200 agent")
		}
		pass(roundInterval / 2)
		if n := m.now().adopts; n != 1 {
			m.t.Errorf("%d calls of Adopt, want 1", n)
		}
	})
}

func TestProblemsAreReportedOnce(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.stop()
		m.set(func(w *world) {
			w.adoptErr, w.bypass, w.reports = errors.New("x"+strings.Repeat("é", maxProblemBytes)), "bypassed", nil
		})
		m.start()
		pass(time.Minute)
		if p := m.front.Problems(); len(p) != 1 || p[0].Failing || strings.Contains(p[0].String(), "é") {
			m.t.Errorf("problems: %v", p)
		}
		m.set(func(w *world) { w.adoptErr = nil })
		pass(time.Minute)
		m.set(func(w *world) { w.bypass = "" })
		pass(time.Minute)
		want := []map[string]string{
			{migrateproto.MetaProblem: "x" + strings.Repeat("é", maxProblemBytes/2-1)},
			{migrateproto.MetaProblem: "bypassed", migrateproto.MetaServedBy: "consul"},
			{migrateproto.MetaServedBy: "consul"},
		}
		if d := cmp.Diff(want, m.now().reports); d != "" || m.front.Problems() != nil {
			m.t.Errorf("problems %v, and the reports (-want +got):\n%s", m.front.Problems(), d)
		}
	})
}

func TestImportOnce(t *testing.T) {
	dir, calls := t.TempDir(), 0
	failure := errors.New("unreadable")
	if err := ImportOnce(t.Context(), dir, func(context.Context) error { return failure }); !errors.Is(err, failure) {
		t.Errorf("a failed import: %v", err)
	}
	moved := t.TempDir()
	if err := (record{Version: fileVersion, Owner: holdfast}).store(moved); err != nil {
		t.Fatal(err)
	}
	count := func(context.Context) error {
		calls++
		return nil
	}
	for _, dir := range []string{dir, dir, moved} {
		if err := ImportOnce(t.Context(), dir, count); err != nil || calls != 1 {
			t.Errorf("%d imports, %v", calls, err)
		}
	}
}

func TestDamagedFileIsRefused(t *testing.T) {
	dir := t.TempDir()
	for _, text := range []string{
		`{"Version":2,"Move":{"phase":"switched"},"Owner":"consul"}`,
		`{"Version":1,"Move":{"phase":"switched"},"Owner":"other"}`,
		`{"Version":1,"Move":{"phase":"other"},"Owner":"consul"}`,
		``,
	} {
		if err := os.WriteFile(filepath.Join(dir, fileName), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := New(Config{Dir: dir}); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
