// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// These parts of TestBrowserApp check the rules that all pages share. They use only the keyboard.

// token creates a token with the given rules.
func (s *site) token(name, rules string) (token api.ACLToken) {
	s.t.Helper()
	s.call("PUT", "/v1/acl/policy", `{"Name": "`+name+`", "Rules": `+quote(rules)+`}`)
	if err := json.Unmarshal([]byte(s.call("PUT", "/v1/acl/token", `{"Policies": [{"Name": "`+name+`"}]}`)), &token); err != nil {
		s.t.Fatal(err)
	}
	return token
}

func (p *tab) edits(value string) {
	p.t.Helper()
	p.until(`document.querySelector("textarea")?.value === ` + quote(value))
}

// refresh saves the wait for the page's next poll.
func (p *tab) refresh() {
	p.t.Helper()
	eval[bool](p, "update(currentView), true")
}

// atBothWidths checks a desktop's page, also on a phone, and keeps the screenshots.
func (p *tab) atBothWidths(base, name string) {
	p.t.Helper()
	for _, i := range []int{2, 0} {
		p.resize(looks[i].width, looks[i].height)
		p.inspect(base, name+"-"+looks[i].name)
	}
}

// testMessages checks that a message goes with the state that it describes. A load balancer delays a write, and then fails.
func testMessages(ctx context.Context, t *testing.T, s *site) {
	var front switchable
	servers := s.balancer()
	front.set(servers)
	balancer := httptest.NewServer(&front)
	defer balancer.Close()
	p := open(t, ctx, balancer.URL+"/ui#/key?key=message", 1280, 900, "light")
	p.logIn()
	p.enter("Value", "a")
	p.press("Save")
	p.shows("Saved.")
	p.enter("Value", "b")
	p.lacks("Saved.")
	p.shows("Your changes are not saved.")

	delayed, proceed := context.WithCancel(t.Context())
	defer proceed()
	front.set(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			<-delayed.Done()
		}
		servers.ServeHTTP(w, r)
	}))
	p.press("Save")
	p.shows("Saving…")
	p.enter("Value", "c")
	proceed()
	p.shows("without what you have typed since")
	p.edits("abc")
	p.press("Save")
	p.shows("Saved.")
	s.call("PUT", "/v1/kv/message", "theirs")
	p.refresh()
	p.shows("The key has changed since you opened it.")
	p.lacks("Saved.")
	p.enter("Value", "d")
	p.press("Save")
	p.shows("Not saved: another client has changed this key")
	p.press("Discard my changes")
	p.edits("theirs")

	front.set(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	p.press("Save")
	p.shows("responded with status 502. The write may have been applied.")
	p.press("Keys")
	p.shows("responded with status 502.")
	p.lacks("Loading")
	front.set(servers)
	p.shows("message") // a page without an interval tries again
	p.lacks("502")

	balancer.Close()
	p.refresh()
	p.until(`/did not respond.*came from server [abc]\. The console is also on [abc] at 127/.test(document.body.innerText)`)
}

// testDrafts checks that a draft survives navigation and a new login, is stored nowhere, and keeps the version that it is based on.
func testDrafts(ctx context.Context, t *testing.T, s *site) {
	s.call("PUT", "/v1/kv/draft", "old")
	token := s.token("drafter", `key "draft" { policy = "write" }`)
	p := open(t, ctx, s.client+"/ui#/key?key=draft", 1280, 900, "light")
	p.logInWith(token.SecretID)
	p.enter("Value", "-secret")
	p.press("History")
	p.shows("Not saved yet: draft")
	p.atBothWidths(s.client, "draft-elsewhere")
	eval[bool](p, "history.back(), true")
	p.edits("old-secret")

	const guarded = `!dispatchEvent(new Event("beforeunload", {cancelable: true}))`
	p.until(guarded)
	if stored := eval[string](p, `JSON.stringify([localStorage, sessionStorage, history.state, location.href, document.cookie])`); strings.Contains(stored, "-secret") {
		t.Errorf("the draft is stored: %s", stored)
	}

	s.call("DELETE", "/v1/acl/token/"+token.AccessorID, "")
	p.shows("You were logged out")
	s.call("PUT", "/v1/kv/draft", "theirs")
	p.logIn()
	p.edits("old-secret")
	p.lacks("You were logged out")
	p.shows("The key has changed since you opened it.")
	p.press("Save")
	p.shows("Not saved: another client has changed this key")
	p.atBothWidths(s.client, "draft-conflict")
	p.press("Discard my changes")
	p.edits("theirs")
	p.enter("Value", "!")
	p.press("History")
	p.press("Discard")
	p.lacks("Not saved yet")
	p.until("!" + guarded)
}

// testHiddenData checks what narrow tokens see of the session that holds jobs/leader.
func testHiddenData(ctx context.Context, t *testing.T, s *site, session string) {
	ofSessions := s.token("sessions", `session_prefix "" { policy = "read" }`)
	ofKey := s.token("leader", `key "jobs/leader" { policy = "write" }`)
	p := open(t, ctx, s.client+"/ui#/sessions", 1280, 900, "light")
	p.shows("If there are sessions, ACLs hide them.")
	p.logInWith(ofSessions.SecretID)
	p.shows("Locks on keys that you may not read are hidden.")
	p.lacks("none")

	p.press("Token")
	p.press("Log out")
	p.enter("SecretID of an ACL token", ofKey.SecretID+kb.Enter)
	p.shows("(hidden by ACLs)")
	p.shows("jobs/leader\nsince 2")
	p.atBothWidths(s.client, "hidden-session")
	p.press("jobs/leader")
	p.shows("Locked by session " + session + " since 2")
	p.press("Delete")
	p.shows("its session loses the lock")
	p.atBothWidths(s.client, "lock")
}

// testTokens checks that every request for data has the token, on every page.
func testTokens(ctx context.Context, t *testing.T, s *site) {
	var mu sync.Mutex
	var anonymous []string
	servers := s.balancer()
	base := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isStatic := r.URL.Path == "/ui" || strings.HasPrefix(r.URL.Path, "/ui/assets/")
		if !isStatic && r.Header.Get("X-Consul-Token") != rootToken {
			mu.Lock()
			anonymous = append(anonymous, r.URL.Path)
			mu.Unlock()
		}
		servers.ServeHTTP(w, r)
	}))
	p := open(t, ctx, base+"/ui#/login", 1280, 900, "light")
	p.until("lastStatus !== null") // the only request before the login
	mu.Lock()
	anonymous = nil
	mu.Unlock()
	p.enter("SecretID of an ACL token", rootToken+kb.Enter)
	p.shows("can lose 1 voter")
	for _, page := range []string{"node?node=b", "timeline", "services", "nodes", "keys", "sessions", "usage", "acls", "login", "report?of=node"} {
		eval[bool](p, `location.hash = "#/`+page+`", navigate(), true`)
		p.until("currentView.updated !== undefined")
	}
	p.press("Metrics")
	p.shows("# TYPE")
	p.check(base)
	mu.Lock()
	defer mu.Unlock()
	if len(anonymous) > 0 {
		t.Errorf("these requests had no token: %q", anonymous)
	}
}

// testFilters checks filters, and the output of checks next to long IDs.
func testFilters(ctx context.Context, t *testing.T, s *site) {
	long := strings.Repeat("0123456789", 8)
	for rack, output := range map[string]string{"r1": strings.Repeat("connection refused\n", 200), "r10": ""} {
		s.call("PUT", "/v1/catalog/register", fmt.Sprintf(`{"Node": "in-%[1]s", "Address": "192.0.2.1", "NodeMeta": {"rack": %[1]q},
			"Service": {"Service": "api", "ID": %[2]q, "Tags": [%[2]q]},
			"Check": {"Name": "up", "ServiceID": %[2]q, "Type": "http", "Status": "critical", "Output": %[3]q}}`, rack, long, output))
	}
	s.call("PUT", "/v1/catalog/register", `{"Node": "well", "Address": "192.0.2.1", "Service": {"Service": "cache"}}`)
	p := open(t, ctx, s.client+"/ui#/nodes", 1280, 900, "light")
	p.logIn()
	p.shows("in-r10")
	p.enter("Filter nodes", "rack=r1")
	p.shows("1 node.")
	p.press("in-r1")
	p.shows("Metadata")
	eval[bool](p, "history.back(), true")
	p.shows("1 node.")

	p.press("Services")
	p.shows("cache")
	p.enter("Filter services", "critical")
	p.lacks("cache")
	p.press("api")
	p.shows("No output yet.")
	p.shows("DNS is explained")
	p.until(`(e => e.offsetWidth > 300 && e.offsetHeight < 300)(document.querySelector(".check pre"))`)
	p.atBothWidths(s.client, "long-output")
}

// testMistakes undoes two changes of a key in turn. Its name, its flags and its line endings are hard to show.
func testMistakes(ctx context.Context, t *testing.T, s *site) {
	const path, flags = "/v1/kv/odd/%20", "3304740253564472344"
	var changes []uint64
	for _, write := range [][2]string{{"?flags=" + flags, "a\r\nb"}, {"", "a\nb"}, {"", "worse"}} {
		s.call("PUT", path+write[0], write[1])
		var entries []api.KVPair
		if err := json.Unmarshal([]byte(s.call("GET", path, "")), &entries); err != nil {
			t.Fatal(err)
		}
		changes = append(changes, entries[0].ModifyIndex)
	}
	p := open(t, ctx, s.client+"/ui#/keys?prefix=odd/", 1280, 900, "light")
	p.logIn()
	p.press(`" "`)
	p.edits("worse")
	p.press("History")
	p.shows(`History of the key "odd/ "`)
	p.shows("flags " + flags)
	p.shows(`- a\r`)
	p.atBothWidths(s.client, "odd-history")
	for _, step := range []struct {
		change       uint64
		button, done string
	}{
		{changes[2], "Restore 1 key", "Restored 1 key."},
		{changes[1], "Restore 1 key", "Restored 1 key."},
		{changes[0], "Delete 1 key", "Deleted 1 key."},
	} {
		p.press(fmt.Sprint("Undo change ", step.change))
		p.press(step.button)
		p.shows(step.done)
		eval[bool](p, "history.back(), true")
		p.shows("The history starts at")
	}
	if value, err := s.try("GET", path, ""); err == nil {
		t.Errorf("the key is %s", value)
	}
}
