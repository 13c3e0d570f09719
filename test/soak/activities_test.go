// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build long

package soak

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// longestTTL is how long the sessions, tokens and nodes last that the activities leave to expire.
const longestTTL = time.Minute

// An activity creates, uses and ends some things.
type activity struct {
	name    string
	count   int // per round
	perStep int
	step    func(*world)
}

// batch is the number of things that the bulk activities write together.
const batch = 64

// The count of each bulk activity is at least the largest bound that it must reach. Views expire between the rounds, so
// they exceed theirs in each.
var bulk = []activity{
	{"tombstones", 1 << 16, batch, (*world).deleteKeys},
	{"restores, undos and purges of keys", 300, 1, (*world).restoreKeys},
	{"catalog changes", 1 << 15, 3 * batch, (*world).replaceInstances},
	{"cached tokens and rules", 10_000, batch, (*world).useTokens},
	{"accounts of clients", 1024, batch, (*world).openAccounts},
	{"views of keys", 2500, 1, func(w *world) { w.get(w.client + "/v1/kv/" + w.name("absent") + "?stale&index=1&wait=1ms") }},
	{"views", 20_000, 1, func(w *world) { w.get(w.client + "/v1/health/service/" + w.name("absent") + "?cached") }},
	{"remembered answers", 1 << 16, 1, func(w *world) { w.get(w.server + "/v1/session/node/" + w.name("absent") + "?stale") }},
	{"cached responses", 1, 1, (*world).shrinkCaches},
	{"events", 512, 1, (*world).fireEvent},
	{"timeline of locks and deletions", 1000, batch, (*world).deleteLocks},
	{"timeline of checks and services", 1000, batch, (*world).failChecks},
	{"sessions", 100, 1, (*world).holdLocks},
	{"expiring tokens", 100, 1, func(w *world) { w.put(w.client+"/v1/acl/token", fmt.Sprintf(`{"ExpirationTTL": %q}`, longestTTL)) }},
}

// The connecting activities open connections or files. Each kind of event occurs at least six times, so that one leak per event
// exceeds the slack within the three rounds that separate the compared ones.
var connecting = []activity{
	{"abandoned watches", 10, 1, (*world).abandonWatches},
	{"services", 20, 1, (*world).runService},
	{"client nodes", 12, 1, (*world).hostGuest},
	{"archives", 6, 1, func(w *world) { w.get(w.client + "/v1/snapshot") }},
	{"transfers", 6, 1, func(w *world) { w.do(http.MethodPost, w.server+"/v1/operator/raft/transfer-leader", rootToken, "") }},
	{"stalls", 6, 1, (*world).stallDisk},
}

// run runs one round of some activities, and logs their CPU times.
func (w *world) run(s scale, activities []activity) {
	var costs []string
	for _, a := range activities {
		before := cpuTime()
		for done := 0; done < s.of(a.count); done += a.perStep {
			a.step(w)
		}
		costs = append(costs, fmt.Sprint(a.name, " ", (cpuTime()-before).Round(time.Millisecond)))
	}
	w.http.CloseIdleConnections()
	w.t.Logf("CPU time so far: %v; %s", cpuTime().Round(time.Millisecond), strings.Join(costs, ", "))
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // the arguments are valid
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// deleteKeys uses a prefix for each key, so that the summaries of evicted tombstones overflow too.
func (w *world) deleteKeys() {
	var writes, deletions []kv.TxnOp
	for range batch {
		key := w.name("job") + "/state"
		writes = append(writes, kv.TxnOp{Verb: kv.VerbSet, Key: key, Value: []byte("running")})
		deletions = append(deletions, kv.TxnOp{Verb: kv.VerbDelete, Key: key})
	}
	w.apply(kv.OpTxn, writes)
	w.apply(kv.OpTxn, deletions)
}

// restoreKeys reverts one deletion by its time and another by its ID, and then purges their history.
func (w *world) restoreKeys() {
	prefix := w.name("restored") + "/"
	w.put(w.client+"/v1/kv/"+prefix+"k", "v")
	w.do(http.MethodDelete, w.client+"/v1/kv/"+prefix+"?recurse", rootToken, "")
	var history api.KVHistory
	must(w.t, json.Unmarshal([]byte(w.get(w.client+"/v1/kv-history/"+prefix+"?recurse").body), &history))
	deletion := history.Revisions[0]
	w.put(fmt.Sprintf("%s/v1/kv-restore/%s?recurse&at=%s&cas=%d", w.client, prefix, deletion.UndoAt.Format(time.RFC3339Nano), deletion.Index), "")
	w.do(http.MethodDelete, w.client+"/v1/kv/"+prefix+"k", rootToken, "")
	must(w.t, json.Unmarshal([]byte(w.get(w.client+"/v1/kv-history/"+prefix+"?recurse").body), &history))
	w.put(w.client+"/v1/kv-undo/?change="+api.ChangeAt(history.Revisions[0].Index).String(), "")
	if got := w.get(w.client + "/v1/kv/" + prefix + "k?raw").body; got != "v" {
		w.t.Fatalf("%sk is %q after the undo of its deletion", prefix, got)
	}
	w.do(http.MethodDelete, w.client+"/v1/kv/"+prefix+"k", rootToken, "")
	w.do(http.MethodDelete, w.client+"/v1/kv-history/"+prefix+"?recurse", rootToken, "")
}

func (w *world) replaceInstances() {
	var writes, deletions []string
	for range batch {
		name := w.name("external")
		writes = append(writes,
			fmt.Sprintf(`{"Node": {"Verb": "set", "Node": {"Node": %q, "Address": "192.0.2.1"}}}`, name),
			fmt.Sprintf(`{"Service": {"Verb": "set", "Node": %[1]q, "Service": {"ID": %[1]q, "Service": %[1]q, "Tags": [%[1]q]}}}`, name))
		deletions = append(deletions, fmt.Sprintf(`{"Node": {"Verb": "delete", "Node": {"Node": %q}}}`, name))
	}
	w.transact(writes)
	w.get(w.server + "/v1/catalog/services?filter=ServicePort+%3D%3D+0")
	w.transact(deletions)
}

// withTokens calls use with the secrets of new tokens, each with its own rules, and then deletes them.
func (w *world) withTokens(use func(secrets []string)) {
	var writes, deletions []kv.TxnOp
	var secrets []string
	for range batch {
		name := w.name("task")
		token := &kv.Object{
			Name: "token/" + name, Alias: fmt.Sprintf("%x", sha256.Sum256([]byte(name))),
			JSON: fmt.Appendf(nil, `{"AccessorID": %[1]q, "ServiceIdentities": [{"ServiceName": %[1]q}]}`, name),
		}
		secrets = append(secrets, name)
		writes = append(writes, kv.ACL.Set(token))
		deletions = append(deletions, kv.ACL.Delete(token.Name))
	}
	w.apply(kv.OpObjects, writes)
	use(secrets)
	w.apply(kv.OpObjects, deletions)
}

// useTokens has the client node and its server resolve each token.
func (w *world) useTokens() {
	w.withTokens(func(secrets []string) {
		for _, secret := range secrets {
			w.do(http.MethodGet, w.client+"/v1/agent/services", secret, "")
		}
	})
}

// openAccounts sends two requests with each token. The client node knows the token after the first, and charges the second to
// its account.
func (w *world) openAccounts() {
	w.withTokens(func(secrets []string) {
		for _, secret := range secrets {
			w.do(http.MethodGet, w.client+"/v1/agent/services", secret, "")
			w.do(http.MethodGet, w.client+"/v1/health/service/consul?cached", secret, "")
		}
	})
}

// shrinkCaches makes each node evict all but 1 MiB of its cached responses. They do not expire, and would need most of the rounds
// to fill a cache of the default size. A cache follows Go's memory limit whenever it adds a response.
func (w *world) shrinkCaches() {
	query := "/v1/health/service/consul?stale&tag="
	urls := []string{w.client + query}
	for _, name := range w.Names() {
		urls = append(urls, "http://"+w.Node(name).HTTPAddr()+query)
	}
	for _, url := range urls { // connects, while garbage collection is still rare
		w.get(url + "connect")
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(8 << 20))
	for _, url := range urls {
		w.get(url + w.name("tag"))
	}
}

func (w *world) fireEvent() {
	w.put(w.client+"/v1/event/fire/"+w.name("deploy"), "")
	time.Sleep(50 * time.Millisecond) // gossip drops what it cannot send
}

// deleteLocks deletes prefixes that each have a locked key. The timeline records both the deletion and the lost lock.
func (w *world) deleteLocks() {
	var session struct{ ID string }
	must(w.t, json.Unmarshal([]byte(w.put(w.server+"/v1/session/create", "").body), &session))
	var locks, deletions []string
	for range batch {
		prefix := w.name("election") + "/"
		locks = append(locks, fmt.Sprintf(`{"KV": {"Verb": "lock", "Key": %q, "Session": %q}}`, prefix+"leader", session.ID))
		deletions = append(deletions, fmt.Sprintf(`{"KV": {"Verb": "delete-tree", "Key": %q}}`, prefix))
	}
	w.transact(locks)
	w.transact(deletions)
	w.put(w.server+"/v1/session/destroy/"+session.ID, "")
}

// failChecks registers a node with services and critical checks, and deregisters it.
func (w *world) failChecks() {
	name := w.name("external")
	writes := []string{fmt.Sprintf(`{"Node": {"Verb": "set", "Node": {"Node": %q, "Address": "192.0.2.1"}}}`, name)}
	for range batch {
		check := fmt.Sprintf(`{"Node": %q, "CheckID": %[2]q, "Name": %[2]q, "Status": "critical"}`, name, w.name("check"))
		writes = append(writes, fmt.Sprintf(`{"Check": {"Verb": "set", "Check": %s}}`, check))
	}
	w.transact(writes)
	var services []string
	for range batch {
		services = append(services, fmt.Sprintf(`{"Service": {"Verb": "set", "Node": %q, "Service": {"ID": %[2]q, "Service": %[2]q}}}`, name, w.name("service")))
	}
	w.transact(services)
	w.put(w.server+"/v1/catalog/deregister", fmt.Sprintf(`{"Node": %q}`, name))
}

// holdLocks destroys one session and lets another expire, each with a lock and a prepared query.
func (w *world) holdLocks() {
	var session struct{ ID string }
	for range 2 {
		created := w.put(w.client+"/v1/session/create", `{"TTL": "10s", "Behavior": "delete", "LockDelay": "5s"}`)
		must(w.t, json.Unmarshal([]byte(created.body), &session))
		name := w.name("lock")
		w.put(w.client+"/v1/kv/"+name+"?acquire="+session.ID, "")
		query := fmt.Sprintf(`{"Name": %q, "Session": %q, "Service": {"Service": "consul"}}`, name, session.ID)
		w.do(http.MethodPost, w.client+"/v1/query", rootToken, query)
		w.get(w.client + "/v1/query/" + name + "/execute")
	}
	w.put(w.client+"/v1/session/destroy/"+session.ID, "")
}

// abandonWatches closes the connections of blocking queries that wait at a server, in a view and in the relay.
func (w *world) abandonWatches() {
	name := w.name("watched")
	w.put(w.client+"/v1/kv/"+name, name)
	var watches sync.WaitGroup
	for _, base := range []string{w.server, w.client} {
		for _, path := range []string{
			"kv/NAME?stale", "kv/NAME?recurse", "kv/NAME?keys", "kv/NAME?consistent", "health/service/NAME?passing",
			"health/service/consul?tag=NAME", "catalog/node/NAME?stale", "session/node/NAME?stale", "event/list?name=NAME",
		} {
			url := base + "/v1/" + strings.ReplaceAll(path, "NAME", name)
			url += "&index=" + w.get(url).index
			watches.Go(func() {
				ctx, cancel := context.WithTimeout(w.t.Context(), 200*time.Millisecond)
				defer cancel()
				_, _ = w.send(ctx, http.MethodGet, url, rootToken, "") // it times out
			})
		}
	}
	watches.Wait()
	w.do(http.MethodDelete, w.client+"/v1/kv/"+name, rootToken, "")
}

func (w *world) runService() {
	name := w.name("service")
	second := `{"AliasNode": "a"}`
	if !virtual.Active(w.t) { // checks use the network of the operating system
		second = fmt.Sprintf(`{"HTTP": "%s/v1/status/leader", "Interval": "1s"}`, w.server)
	}
	definition := fmt.Sprintf(`{"Name": %[1]q, "Checks": [{"CheckID": %[1]q, "TTL": "1m", "Status": "passing"}, %s]}`, name, second)
	w.put(w.client+"/v1/agent/service/register", definition)
	w.put(w.client+"/v1/agent/check/pass/"+name+"?note=deferred", "")
	raw, err := w.Config("a").Network.Dial(w.t.Context(), w.dns)
	must(w.t, err)
	defer raw.Close()
	resolver := dns.Client{Timeout: time.Minute}
	_, _, err = resolver.ExchangeWithConn(new(dns.Msg).SetQuestion(name+".service.consul.", dns.TypeSRV), &dns.Conn{Conn: raw})
	must(w.t, err)
	time.Sleep(300 * time.Millisecond) // a third of the checks run meanwhile
	w.put(w.client+"/v1/agent/service/deregister/"+name, "")
}

// hostGuest runs a client node for a moment. Every second one leaves the gossip pool, and the others fail.
func (w *world) hostGuest() {
	name := w.name("guest")
	guest := w.startClient(name, "", "")
	base := "http://" + guest.HTTPAddr()
	w.put(base+"/v1/kv/guest", name)
	w.put(base+"/v1/agent/service/register", `{"Name": "guest"}`)
	w.get(base + "/v1/health/service/guest?cached")
	w.http.CloseIdleConnections()
	if w.serial%2 == 0 {
		must(w.t, guest.Leave(w.t.Context()))
	}
	must(w.t, guest.Shutdown(w.t.Context()))
}

// stallDisk makes a log fail over to its side disk.
func (w *world) stallDisk() {
	disk := w.Data(w.Names()[w.serial%len(w.Names())])
	disk.Freeze()
	defer disk.Thaw()
	w.put(w.client+"/v1/kv/heartbeat", w.name("stall"))
	time.Sleep(500 * time.Millisecond)
}
