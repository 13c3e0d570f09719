// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

const (
	rootToken = "3e1f7a52-0000-4000-8000-00000000000a"
	// markup would change the page if it were parsed.
	markup = `<img src=x onerror="document.title='hit'"><b id=hit>`
)

// A site is three servers with default-deny ACLs and a client node.
type site struct {
	*cluster.Cluster

	t      *testing.T
	client string // URL of the client node
}

func newSite(t *testing.T) *site {
	t.Helper()
	c := cluster.New(t, cluster.Options{Side: true, Configure: func(cfg *node.Config) {
		cfg.Timing, cfg.Gossip = node.Timing{HandOverAfter: time.Hour}, &node.Gossip{} // a browser keeps the machine busy
		cfg.Restrictions.ACL = node.ACLConfig{Enabled: true, Deny: true, InitialManagementToken: rootToken}
	}})
	c.Leader("default")
	client, err := node.StartClient(node.Config{
		Node: "web-1", NodeID: "node-web-1", BindAddress: "127.0.0.1", ServerPort: freeport.GetOne(t), HTTPAddress: "127.0.0.1:0", Version: "test",
		Logger: hclog.NewNullLogger(), Gossip: &node.Gossip{Join: []string{c.Config("a").Servers[0].Address}},
	}, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Shutdown(context.WithoutCancel(t.Context())) })
	s := &site{Cluster: c, t: t, client: "http://" + client.HTTPAddr()}
	cluster.Eventually(t, "the management token", func() error {
		_, err := s.try("GET", "/v1/acl/token/self", "")
		return err
	})
	return s
}

func (s *site) try(method, path, body string) (string, error) {
	req, err := http.NewRequestWithContext(s.t.Context(), method, s.client+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header.Set("X-Consul-Token", rootToken)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s %s: %s %s", method, path, resp.Status, text)
	}
	return string(text), err
}

// call sends a request with the management token.
func (s *site) call(method, path, body string) string {
	s.t.Helper()
	text, err := s.try(method, path, body)
	if err != nil {
		s.t.Fatal(err)
	}
	return text
}

// balancer returns a proxy that sends each request to the next server.
func (s *site) balancer() http.Handler {
	var turn atomic.Int64
	var addresses []string
	for _, name := range s.Names() {
		addresses = append(addresses, s.Node(name).HTTPAddr())
	}
	return &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = "http", addresses[int(turn.Add(1))%len(addresses)]
	}}
}

func quote(text string) string {
	b, _ := json.Marshal(text) // a string always encodes
	return string(b)
}

// shows waits until the page has the text.
func (p *tab) shows(text string) {
	p.t.Helper()
	cluster.Eventually(p.t, "the page to show "+text, func() error {
		if page := eval[string](p, "document.body.innerText"); !strings.Contains(page, text) {
			return fmt.Errorf("it shows:\n%.2000s", page)
		}
		return nil
	})
}

// lacks waits until the page does not have the text.
func (p *tab) lacks(text string) {
	p.t.Helper()
	p.until(`!document.body.innerText.includes(` + quote(text) + `)`)
}

// focus presses Tab until the control with the given label has the focus.
func (p *tab) focus(label string) {
	p.t.Helper()
	const name = `(e => (e.labels?.[0] ?? e).innerText.trim())`
	p.until(`[...document.querySelectorAll("a, button, input, textarea")].some(e => e.checkVisibility() && ` + name + `(e) === ` + quote(label) + `)`)
	for range 150 {
		run(p, chromedp.KeyEvent(kb.Tab))
		if eval[bool](p, `document.activeElement !== document.body && `+name+`(document.activeElement) === `+quote(label)) {
			return
		}
	}
	p.t.Fatalf("the keyboard does not reach %q", label)
}

// press activates a link or a button with the keyboard.
func (p *tab) press(label string) {
	p.t.Helper()
	p.focus(label)
	run(p, chromedp.KeyEvent(kb.Enter))
}

// enter types into a field.
func (p *tab) enter(label, text string) {
	p.t.Helper()
	p.focus(label)
	run(p, chromedp.KeyEvent(kb.End+text))
}

func (p *tab) logIn() {
	p.t.Helper()
	p.logInWith(rootToken)
}

func (p *tab) logInWith(token string) {
	p.t.Helper()
	p.press("Log in")
	p.enter("SecretID of an ACL token", token+kb.Enter)
	p.until(`document.getElementById("account").textContent === "Token"`)
}

// TestBrowserApp uses the console with the keyboard alone, through a load balancer and through a client node.
func TestBrowserApp(t *testing.T) {
	ctx, s := browser(t), newSite(t)
	s.call("PUT", "/v1/catalog/register", `{"Node": "db-1", "Address": "192.0.2.1", "Service": {"Service": "db", "Port": 5432, "Tags": [`+quote(markup)+`]},
		"Check": {"Name": "replication", "ServiceID": "db", "Status": "critical", "Output": `+quote("lag "+markup)+`}}`)
	var session struct{ ID string }
	cluster.Eventually(t, "a session", func() error {
		text, err := s.try("PUT", "/v1/session/create", `{"Name": "scheduler", "Node": "db-1", "Checks": []}`)
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(text), &session)
	})
	s.call("PUT", "/v1/kv/jobs/leader?acquire="+session.ID, "db-1")
	s.call("PUT", "/v1/acl/policy", `{"Name": "reader", "Rules": "key_prefix \"app/\" { policy = \"read\" }"}`)
	const key, flags = "app/../" + markup + "?#%", "?flags=18446744073709551615"
	path := "/v1/kv/" + url.PathEscape(key)

	for i, base := range []string{serve(t, s.balancer()), s.client} {
		look := looks[3*i] // a light desktop and a dark phone
		t.Run(look.name, func(t *testing.T) {
			s.call("PUT", path+flags, "one\r\n"+markup)
			p := open(t, ctx, base+"/ui", look.width, look.height, look.scheme)
			inspect := func(name string) {
				t.Helper()
				if eval[bool](p, `document.querySelector("img, #hit") !== null`) {
					t.Errorf("%s: text became markup", name)
				}
				p.check(base)
				p.keep("app-" + name + "-" + look.name)
			}
			p.shows("can lose 1 voter")
			p.press("Services")
			p.shows("ACLs may hide others")
			p.press("ACLs")
			p.shows("Log in with a token.")
			p.logIn()
			p.press("reader")
			p.shows(`key_prefix "app/"`)
			p.press("Overview")
			p.shows("web-1")
			p.shows("became the leader")
			inspect("overview")

			p.press("Services")
			p.shows("1 critical")
			inspect("services")
			p.press("db")
			p.shows("lag " + markup)
			inspect("service")
			p.press("Sessions")
			p.shows("jobs/leader\nsince 2")
			inspect("sessions")
			p.press("ACLs")
			p.shows("global-management")
			inspect("acls")
			s.call("PUT", "/v1/kv/"+url.PathEscape(markup+"/k"), "v")
			p.press("Usage")
			p.shows("Server c")
			p.shows(markup + "/")
			inspect("usage")

			p.press("Keys")
			p.press("app/")
			p.press("../")
			p.shows("1 key.")
			inspect("keys")
			p.press(markup + "?#%")
			p.enter("Value", "!")
			s.call("PUT", path+flags, "theirs")
			p.press("Save")
			p.shows("Not saved: another client has changed this key since you opened it. Its value is now:\n\ntheirs")
			inspect("conflict")
			if got := s.call("GET", path+"?raw", ""); got != "theirs" {
				t.Errorf("after a conflict, the value is %q", got)
			}
			p.press("Overwrite with my text")
			p.shows("Saved.")
			got, entry := s.call("GET", path+"?raw", ""), s.call("GET", path, "")
			if strings.Replace(got, "!", "", 1) != "one\r\n"+markup || !strings.Contains(got, "!") || !strings.Contains(entry, flags[len("?flags="):]) {
				t.Errorf("the value is %q in %s", got, entry)
			}
			p.press("Delete")
			p.press("Delete the key")
			p.shows("Deleted.")
			if _, err := s.try("GET", path, ""); err == nil {
				t.Error("the key was not deleted")
			}

			p.press("Overview")
			p.press("c")
			p.until(`document.title.includes("test / c") && document.querySelectorAll(".chart canvas").length === 5`)
			p.check(base)
			run(p, chromedp.Navigate(base+"/ui/node?node=b"))
			p.until(`document.title.includes("test / b") && location.hash === "#/node?node=b"`)
			if eval[bool](p, `document.body.innerText.includes("Log in")`) {
				t.Error("a server's page asks a user who is logged in to log in")
			}
		})
	}

	t.Run("messages", func(t *testing.T) { testMessages(ctx, t, s) })
	t.Run("drafts", func(t *testing.T) { testDrafts(ctx, t, s) })
	t.Run("hidden data", func(t *testing.T) { testHiddenData(ctx, t, s, session.ID) })
	t.Run("tokens", func(t *testing.T) { testTokens(ctx, t, s) })
	t.Run("filters", func(t *testing.T) { testFilters(ctx, t, s) })
	t.Run("mistakes", func(t *testing.T) { testMistakes(ctx, t, s) })

	t.Run("another origin", func(t *testing.T) {
		other := serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, "<!doctype html><title>other</title>")
		}))
		p := open(t, ctx, other, 1280, 900, "light")
		target := quote(s.client + "/v1/query?token=" + rootToken) // a POST needs no preflight
		eval[bool](p, `Promise.allSettled([
			fetch(`+quote(s.client+"/v1/kv/foreign?token="+rootToken)+`, {method: "PUT", body: "x"}),
			fetch(`+target+`, {method: "POST", mode: "no-cors", body: '{"Service": {"Service": "db"}}'}),
		]).then(() => window.sent = true), true`)
		p.until("window.sent === true")
		if _, err := s.try("GET", "/v1/kv/foreign", ""); err == nil || strings.Contains(s.call("GET", "/v1/query", ""), "db") {
			t.Error("a page of another origin has written")
		}
	})

	t.Run("many keys", func(t *testing.T) {
		const keys = 100_000
		s.fill("big/", keys)
		p := open(t, ctx, s.client+"/ui#/keys?prefix=big/", 1280, 900, "light")
		p.logIn()
		p.shows("1 to 100 of 100,000 keys")
		p.press("Next")
		p.shows("101 to 200 of")
		if n := eval[int](p, `document.querySelectorAll("*").length`); n > 1000 {
			t.Errorf("the page has %d elements", n)
		}
		t.Logf("one keystroke in the filter takes %.0f ms", eval[float64](p, `(e => {
			const start = performance.now();
			e.value = "9"; e.dispatchEvent(new Event("input")); document.body.offsetHeight;
			e.value = "";
			return performance.now() - start;
		})(document.querySelector("[type=search]"))`))
		p.enter("Filter keys", "099999")
		p.shows("1 key.")
	})

	t.Run("killed voters", func(t *testing.T) {
		p := open(t, ctx, s.client+"/ui", 1280, 900, "light")
		p.logIn()
		p.shows("can lose 1 voter")
		first, start := s.Follower("default"), time.Now()
		s.Kill(first)
		p.shows("Node " + first + ": the node could not be observed")
		t.Logf("the killed voter shows after %v", time.Since(start).Round(100*time.Millisecond))
		p.shows("loses its quorum if one more voter fails")
		p.shows("If its engine has stopped, start it, and read its log.")
		p.keep("app-degraded")
		s.Kill(s.Leader("default"))
		p.until(`document.title === "test: unavailable · Holdfast"`)
		p.shows("1 of 3 voters responding")
		p.press("Keys")
		p.shows("Stale data")
		p.press("jobs/")
		p.press("leader")
		p.until(`document.querySelector("textarea")?.value === "db-1" && document.title.startsWith("Outdated")`)
		p.keep("app-stale")
		s.Start(first)
		p.lacks("Stale data")
	})
}

// fill writes n keys below a prefix.
func (s *site) fill(prefix string, n int) {
	s.t.Helper()
	leader := s.Node(s.Leader("default"))
	const batch = 100
	for first := 0; first < n; first += batch {
		var ops []kv.TxnOp
		for i := first; i < first+batch; i++ {
			ops = append(ops, kv.TxnOp{Verb: kv.VerbSet, Key: fmt.Sprintf("%s%06d", prefix, i)})
		}
		if r, err := leader.Apply(s.t.Context(), "default", kv.Command{Op: kv.OpTxn, Value: kv.AppendTxn(nil, ops)}); err != nil || !r.OK {
			s.t.Fatalf("%+v, %v", r, err)
		}
	}
}
