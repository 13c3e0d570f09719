// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
)

// These requests control a process, and a prepared machine has two. They mean the agent, unless they name the node's own port.
const (
	leavePath  = agentPath + "leave"
	reloadPath = agentPath + "reload"
)

const textNoReload = "Holdfast serves this machine, so a reload of the files of Consul's agent would not change its services or checks. " +
	"Change the files of the Holdfast node, and send it SIGHUP or run holdfast reload with the address of its own port. " +
	"To reload only the certificates or watches of the agent, send the agent SIGHUP"

// withControl serves the requests that control a process, and passes all others to next.
func (f *Front) withControl(next, own, agent http.Handler, screen func(http.ResponseWriter, *http.Request) bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := r.URL.Path
		switch {
		case path != leavePath && path != reloadPath:
			next.ServeHTTP(w, r)
		case r.Header.Get(loopHeader) != "":
			request.Fail(w, http.StatusLoopDetected, errLoop.Error())
		case f.retired.Load(), namesOwnPort(r):
			own.ServeHTTP(w, r)
		case !screen(w, r):
		case path == leavePath: // also if the agent has exited, because its unit then still runs consul leave
			f.forwardLeave(agent, w, r)
		default:
			// A reload changes the agent's services, so it is ordered with their handover like a registration.
			x := &exchange{front: f, own: http.HandlerFunc(refuseReload), agent: agent, w: w, r: r, arrived: time.Now()}
			x.serve()
		}
	})
}

const textFencedLeave = "\nConsul's servers are fenced, so its agent may be unable to look up this token. " +
	"Use the agent's acl.tokens.agent_recovery, or stop the agent with a signal."

// forwardLeave adds the likely cause to a denial by a fenced agent.
func (f *Front) forwardLeave(agent http.Handler, w http.ResponseWriter, r *http.Request) {
	r = r.Clone(r.Context())
	r.Header.Del("Accept-Encoding")
	response := &extensible{ResponseWriter: w}
	agent.ServeHTTP(response, r)
	if response.denied && f.MayBeFenced() {
		_, _ = io.WriteString(w, textFencedLeave) // the client may have disconnected
	}
}

// extensible lets text follow the body of a denial.
type extensible struct {
	http.ResponseWriter

	denied bool
}

// WriteHeader implements http.ResponseWriter.
func (e *extensible) WriteHeader(status int) {
	e.denied = status == http.StatusForbidden
	if e.denied {
		e.Header().Del("Content-Length")
	}
	e.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (e *extensible) Unwrap() http.ResponseWriter { return e.ResponseWriter }

func refuseReload(w http.ResponseWriter, _ *http.Request) {
	request.Fail(w, http.StatusConflict, textNoReload)
}

// namesOwnPort reports whether a client has addressed the port on which its request has arrived, so that nothing has redirected it.
func namesOwnPort(r *http.Request) bool {
	switch local := r.Context().Value(http.LocalAddrContextKey).(type) {
	case *net.UnixAddr:
		return true
	case *net.TCPAddr:
		_, port, err := net.SplitHostPort(r.Host)
		return err == nil && port == strconv.Itoa(local.Port)
	}
	return false
}

// Retire records that the agent has stopped for good. The node is then the only process that a request can control.
func (f *Front) Retire() { f.retired.Store(true) }
