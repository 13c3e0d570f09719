// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
)

// droppedHeaders are removed besides the hop-by-hop headers. An upgraded connection would carry requests past the node's
// restrictions, the node has already read the body, and the last two would let http.Transport repeat a write.
var droppedHeaders = []string{"Connection", "Upgrade", "Te", "Expect", "Idempotency-Key", "X-Idempotency-Key"}

// proxyHeaders are those that httputil.ReverseProxy removes, although they are the client's.
var proxyHeaders = []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"}

// newForwarder returns a handler that sends each request to the agent once.
func newForwarder(agent *Agent, log hclog.Logger) http.Handler {
	proxy := &httputil.ReverseProxy{
		Transport: agent, Rewrite: agent.rewrite, ErrorHandler: reportFailure,
		ErrorLog: log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !agent.admits(r) {
			request.Fail(w, http.StatusForbidden, "this node presents a certificate to the Consul agent (consul_agent.cert_file), "+
				"so it forwards only requests that have a verified client certificate")
			return
		}
		_ = http.NewResponseController(w).SetWriteDeadline(time.Time{}) // fails only for a test's ResponseWriter
		proxy.ServeHTTP(paced{w}, r)
	})
}

func (a *Agent) rewrite(p *httputil.ProxyRequest) {
	out := p.Out
	out.URL.Scheme, out.URL.Host, out.URL.RawQuery = a.url.Scheme, a.url.Host, p.In.URL.RawQuery
	out.Trailer = nil
	for _, name := range droppedHeaders {
		out.Header.Del(name)
	}
	for _, name := range proxyHeaders {
		if values, ok := p.In.Header[name]; ok {
			out.Header[name] = values
		}
	}
	client, _, err := net.SplitHostPort(p.In.RemoteAddr)
	if err == nil && out.Header.Get("X-Forwarded-For") == "" {
		out.Header.Set("X-Forwarded-For", client) // for near=_ip
	}
}

func reportFailure(w http.ResponseWriter, r *http.Request, err error) {
	text := fmt.Sprintf("this node did not get a response from the Consul agent: %v", err)
	if !isSafe(r.Method) {
		text = "the outcome of the write is unknown: " + text
	}
	request.Fail(w, http.StatusBadGateway, text)
}

// paced gives the client the server's write timeout for each piece of a response, so that it ends neither a blocking query nor a stream.
type paced struct{ http.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (p paced) WriteHeader(status int) {
	renewWriteDeadline(p.ResponseWriter)
	p.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (p paced) Write(piece []byte) (int, error) {
	renewWriteDeadline(p.ResponseWriter)
	return p.ResponseWriter.Write(piece)
}

// Unwrap is for http.ResponseController.
func (p paced) Unwrap() http.ResponseWriter { return p.ResponseWriter }

func renewWriteDeadline(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(request.WriteTimeout)) // fails only for a test's ResponseWriter
}
