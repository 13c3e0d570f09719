// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package remote

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/subtle"
	_ "embed" // the script
	"io"
	"net/http"
	"net/http/httputil"
	"strconv"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// Every user of this machine and every web page can connect to a loopback port, and a cluster without ACLs serves any client that
// reaches it. The gate therefore passes on only the console's static files, and requests with the secret of the session.
//
// The secret travels in a header, which session.js adds to the console's requests. Another site cannot make a browser send
// it, and the browser stores it for this port only. A cookie would also be sent to the ports of other users.
//
// The link has a code instead of the secret, because a terminal passes it to the browser as an argument, which other users can
// list. The code works once. A second use shows that one of the two was not the user, and ends the session.

//go:embed session.js
var sessionScript []byte

const (
	scriptPath    = "/session.js"
	sessionPath   = "/session"
	sessionHeader = "X-Holdfast-Session"
	codeHeader    = "X-Holdfast-Code"
	// maxPage limits the console's page, which is changed in memory.
	maxPage = 1 << 20
)

// staticPath matches the paths that have no data of the cluster.
var staticPath = lazyregexp.New(`^/ui(/node|/assets/\w[\w.-]*)?$`)

// gate is the handler of the loopback port.
type gate struct {
	host     string
	proxy    *httputil.ReverseProxy
	announce func(link string, reused bool)

	mu struct {
		sync.Mutex
		code   string
		secret string // empty until the code is used
	}
}

// newGate returns the handler for an address. It passes each link to announce, the first one immediately.
func newGate(host string, nodes *upstream, announce func(link string, reused bool)) *gate {
	g := &gate{host: host, announce: announce}
	g.proxy = &httputil.ReverseProxy{
		Transport: nodes,
		Rewrite: func(r *httputil.ProxyRequest) {
			for _, name := range []string{sessionHeader, "Cookie", "Origin", "Accept-Encoding"} {
				r.Out.Header.Del(name)
			}
		},
		ModifyResponse: addScript,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, "The node cannot be reached: "+err.Error(), http.StatusBadGateway)
		},
	}
	g.renewLocked(false) // nothing else has g yet
	return g
}

func (g *gate) renewLocked(reused bool) {
	g.mu.code, g.mu.secret = rand.Text(), ""
	g.announce("http://"+g.host+"/ui#code="+g.mu.code, reused)
}

// ServeHTTP implements http.Handler.
func (g *gate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	reads := r.Method == http.MethodGet
	switch {
	case r.Host != g.host: // a site can point its own name at this address
		http.Error(w, "Open the link that holdfast console has printed.", http.StatusMisdirectedRequest)
	case reads && r.URL.Path == scriptPath:
		w.Header().Set("Content-Type", "text/javascript; charset=utf-8")
		_, _ = w.Write(sessionScript) // fails only if the browser has disconnected
	case r.Method == http.MethodPost && r.URL.Path == sessionPath:
		g.serveSession(w, r)
	case g.admits(r):
		g.proxy.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), admitted{}, true)))
	case reads && staticPath.MatchString(r.URL.EscapedPath()):
		r.URL.RawQuery, r.Header = "", http.Header{}
		g.proxy.ServeHTTP(w, r)
	default:
		refuse(w)
	}
}

// admitted is the key in the context of a request that has the secret.
type admitted struct{}

func refuse(w http.ResponseWriter) {
	// The console would explain 401 and 403 in terms of ACLs.
	http.Error(w, "This browser has no session. Open the newest link that holdfast console has printed.", http.StatusLocked)
}

func (g *gate) admits(r *http.Request) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return matches(r.Header.Get(sessionHeader), g.mu.secret)
}

func matches(given, want string) bool {
	return want != "" && subtle.ConstantTimeCompare([]byte(given), []byte(want)) == 1
}

// serveSession exchanges the code for the secret.
func (g *gate) serveSession(w http.ResponseWriter, r *http.Request) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case matches(r.Header.Get(sessionHeader), g.mu.secret): // the same browser has opened the link again
	case !matches(r.Header.Get(codeHeader), g.mu.code):
		refuse(w)
		return
	case g.mu.secret != "":
		g.renewLocked(true)
		refuse(w)
		return
	default:
		g.mu.secret = rand.Text()
	}
	w.Header().Set("Cache-Control", "no-store")
	_, _ = io.WriteString(w, g.mu.secret) // fails only if the browser has disconnected
}

// addScript makes the console's page load session.js before its own scripts.
func addScript(resp *http.Response) error {
	if path := resp.Request.URL.Path; resp.StatusCode != http.StatusOK || (path != "/ui" && path != "/ui/node") {
		return nil
	}
	page, err := io.ReadAll(io.LimitReader(resp.Body, maxPage))
	_ = resp.Body.Close() // it was only read
	page = bytes.Replace(page, []byte("<script"), []byte(`<script defer src="`+scriptPath+`"></script><script`), 1)
	resp.Body = io.NopCloser(bytes.NewReader(page))
	resp.Header.Set("Content-Length", strconv.Itoa(len(page)))
	return err
}
