// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/readonly"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/observer"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// hasObserverSocket reports whether this is the machine's own agent, which the observers' account leads to.
func (a *Agent) hasObserverSocket() bool {
	return a.opts.Systemd && a.opts.Socket == units.DefaultSocket
}

// listenForObservers creates the read-only socket. It belongs to root until admitObservers is called.
func (a *Agent) listenForObservers() (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(observer.Socket), 0o755); err != nil {
		return nil, err
	}
	return agentapi.Listen(observer.Socket)
}

// serveObservers serves the read-only socket until ctx is done, and then removes it.
func (a *Agent) serveObservers(ctx context.Context, l net.Listener) {
	srv := &http.Server{Handler: readonly.Handler(observedAgent{a}), ReadHeaderTimeout: headerBound, ErrorLog: a.log.StandardLogger(nil)}
	srv.SetKeepAlivesEnabled(false) // an idle connection would occupy one of the few sessions of an SSH connection
	stop := context.AfterFunc(ctx, func() { _ = srv.Close() })
	defer stop()
	if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		a.log.Error("observers are no longer served", "error", err)
	}
	_ = os.Remove(observer.Socket) // on failure, the next agent removes it
	_ = os.Remove(filepath.Dir(observer.Socket))
}

// admitObservers gives the read-only socket to the observers' account if the spec has keys for it, and otherwise to root.
// That also locks out the SSH connections that are still open when the last key is removed.
func (a *Agent) admitObservers(spec *agentapi.Spec) error {
	if !a.hasObserverSocket() {
		return nil
	}
	if spec == nil || len(spec.ObserverKeys) == 0 {
		if err := os.Lchown(observer.Socket, 0, -1); !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil
	}
	account, err := user.Lookup(observer.User)
	if err != nil {
		return err
	}
	uid, err := strconv.Atoi(account.Uid)
	if err != nil {
		return fmt.Errorf("the ID of user %s: %w", observer.User, err)
	}
	return os.Lchown(observer.Socket, uid, -1)
}

// observedAgent implements readonly.Node.
type observedAgent struct{ *Agent }

var errNoSpec = &problem.Cause{What: "the node cannot be observed", Why: "it has no spec yet", Next: "Apply its configuration."}

// Claim implements readonly.Node.
func (a observedAgent) Claim() (observer.Claim, error) {
	spec := a.currentSpec()
	if spec == nil {
		return observer.Claim{}, errNoSpec
	}
	record, err := os.ReadFile(filepath.Join(a.opts.Dir, "node.json"))
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return observer.Claim{Record: record, Cluster: spec.Cluster, Node: spec.Node, Servers: spec.Servers}, err
}

// Engine implements readonly.Node. The status has the address of the running engine, which may differ from the spec's.
func (a observedAgent) Engine(ctx context.Context) (address, token string, err error) {
	a.mu.Lock()
	spec, hash := a.mu.spec, a.mu.hash
	a.mu.Unlock()
	if spec == nil {
		return "", "", errNoSpec
	}
	e, _ := a.engine(ctx, spec, hash)
	if e.State != agentapi.EngineRunning { // another process could listen on its port
		return "", "", fmt.Errorf("its state is %s", e.State)
	}
	t, err := a.EngineToken(ctx)
	return e.HTTPAddress, t.Token, err
}
