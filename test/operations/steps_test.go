// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package operations

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// perform carries out a step, and waits for the recovery.
func (r *runner) perform(ctx context.Context, step Step) error {
	if step.Node == Leader {
		if err := r.retry(ctx, func() (err error) { step.Node, err = r.leader(ctx); return err }); err != nil {
			return err
		}
	}
	r.layout = r.layout.After(step)
	node := r.layout.Node(step.Node)
	var err error
	switch step.Verb {
	case Form:
		err = r.form(ctx)
	case Restart:
		err = r.restart(ctx, node, syscall.SIGTERM)
	case Kill:
		r.agents[node.Name].Kill()
		err = r.returnLater(ctx, node)
	case Pause:
		r.agents[node.Name].Signal(syscall.SIGSTOP)
		err = r.absence(ctx, node)
		r.agents[node.Name].Signal(syscall.SIGCONT)
	case Leave:
		err = r.leave(ctx, node)
	case Add, Join:
		err = r.start(ctx, r.newest())
	case Remove:
		err = r.stop(step.Node, syscall.SIGTERM)
		r.giveUp(step.Node)
	case Replace:
		err = r.replace(ctx, step.Node)
	case Move:
		err = r.move(ctx, node)
	case Wipe:
		if step.Without == Peers {
			err = r.wipeAndWrite(ctx, node)
		} else {
			err = r.wipe(ctx, node)
		}
	case Rebuild:
		err = r.rebuild(ctx)
	case Upgrade:
		err = r.upgrade(ctx)
	case Reboot:
		err = r.reboot(ctx, node, step.Without)
	case Cut:
		plug := r.unplug(node.Name)
		err = r.absence(ctx, node)
		plug()
	case Blackout:
		err = r.powerCycle(ctx, r.layout.Servers)
	case Zones:
		err = r.rebootZones(ctx)
	}
	if err != nil {
		return err
	}
	return r.await(ctx)
}

func (r *runner) newest() Node { return r.layout.Servers[len(r.layout.Servers)-1] }

// operator returns the server on which commands for the whole cluster run.
func (r *runner) operator() *agent { return r.agents[r.layout.Servers[0].Name] }

func (r *runner) leader(ctx context.Context) (string, error) {
	servers, err := r.peers(ctx)
	for _, server := range servers {
		if server.Leader && r.agents[server.Node] != nil {
			return server.Node, nil
		}
	}
	return "", errors.Join(errors.New("no server leads"), err)
}

// tokenRules are the permissions of the tokens that a secure cluster gets after its start.
var tokenRules = map[string]string{
	agentToken: `node_prefix "" { policy = "write" } service_prefix "" { policy = "read" }`,
	dnsToken:   `node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }`,
	appToken: `key_prefix "app/" { policy = "write" } session_prefix "c" { policy = "write" } ` +
		`service "web" { policy = "write" } service "job" { policy = "write" }`,
}

// form starts the servers, creates the tokens of a secure cluster, and starts the client nodes.
func (r *runner) form(ctx context.Context) error {
	if err := r.start(ctx, r.layout.Servers...); err != nil {
		return err
	}
	if r.tls != nil {
		if err := r.retry(ctx, func() error { return r.createTokens(ctx) }); err != nil {
			return err
		}
	}
	return r.start(ctx, r.layout.Clients...)
}

// createTokens creates the tokens that are missing, and checks that other requests are denied.
func (r *runner) createTokens(ctx context.Context) error {
	a := r.operator()
	if err := a.Exited(); err != nil {
		return permanent(a, err)
	}
	for secret, rules := range tokenRules {
		if a.call(ctx, secret, "GET /v1/acl/token/self", "", nil) == nil {
			continue
		}
		r.policies++ // an earlier attempt may have taken a name
		name := fmt.Sprintf("policy-%d", r.policies)
		if err := a.call(ctx, managementToken, "PUT /v1/acl/policy", fmt.Sprintf(`{"Name": %q, "Rules": %q}`, name, rules), nil); err != nil {
			return err
		}
		if err := a.call(ctx, managementToken, "PUT /v1/acl/token", fmt.Sprintf(`{"SecretID": %q, "Policies": [{"Name": %q}]}`, secret, name), nil); err != nil {
			return err
		}
	}
	if err := a.call(ctx, "", "PUT /v1/kv/anonymous", "", nil); !hasStatus(err, http.StatusForbidden) {
		return errors.Join(errors.New("a write without a token is not denied"), err)
	}
	return nil
}

func (r *runner) restart(ctx context.Context, n Node, signal syscall.Signal) error {
	if err := r.stop(n.Name, signal); err != nil {
		return err
	}
	return r.start(ctx, n)
}

// absence returns when nodes that are away may come back: after the step's duration, or else once the cluster serves without
// them. After a lasting absence of a minority of the servers, it must serve too.
func (r *runner) absence(ctx context.Context, nodes ...Node) error {
	if !retry.Sleep(ctx, r.step.For) {
		return ctx.Err()
	}
	brief := r.step.For > 0 && r.step.For < lasting
	if brief || !nodes[0].Server || r.step.Verb == Blackout {
		return nil
	}
	var names []string
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	if err := r.await(ctx, names...); err != nil {
		return fmt.Errorf("without %s: %w", strings.Join(names, " and "), err)
	}
	return nil
}

// returnLater starts a stopped server after its absence.
func (r *runner) returnLater(ctx context.Context, n Node) error {
	if err := r.absence(ctx, n); err != nil {
		return err
	}
	return r.start(ctx, n)
}

// powerCycle turns the machines of servers off, and on again after their absence.
func (r *runner) powerCycle(ctx context.Context, servers []Node) error {
	var plugs []func()
	for _, n := range servers {
		plugs = append(plugs, r.unplug(n.Name))
		r.agents[n.Name].Kill()
	}
	if err := r.absence(ctx, servers...); err != nil {
		return err
	}
	for _, plug := range plugs {
		plug()
	}
	return r.start(ctx, servers...)
}

// rebootZones proceeds as soon as the checks of an operator's script pass. Those do not count the voters.
func (r *runner) rebootZones(ctx context.Context) error {
	for _, zone := range r.layout.zones() {
		if err := r.powerCycle(ctx, zone); err != nil {
			return err
		}
		if err := r.retry(ctx, func() error { return r.checkReturned(ctx, zone) }); err != nil {
			return err
		}
	}
	return nil
}

// checkReturned requires that servers are ready, and that autopilot calls the cluster healthy.
func (r *runner) checkReturned(ctx context.Context, servers []Node) error {
	ready := "GET /v1/catalog/nodes" // Consul has no route for readiness
	if r.holdfast {
		ready = "GET /_status/ready"
	}
	for _, n := range servers {
		if err := r.agents[n.Name].call(ctx, managementToken, ready, "", nil); err != nil {
			return err
		}
	}
	return r.agents[lockHolder].call(ctx, managementToken, "GET /v1/operator/autopilot/health", "", nil)
}

func (r *runner) leave(ctx context.Context, n Node) error {
	// The node may exit before it responds, so the command's error matters only if it keeps running.
	_, refusal := r.command(ctx, r.agents[n.Name], managementToken, "leave")
	if err := r.awaitExit(n.Name); err != nil {
		return errors.Join(err, refusal)
	}
	return r.returnLater(ctx, n)
}

// giveUp takes a node's machine away for good.
func (r *runner) giveUp(name string) {
	r.unplug(name)
	r.agents[name].Kill()
	r.agents[name].http.CloseIdleConnections()
	delete(r.agents, name)
}

func (r *runner) replace(ctx context.Context, name string) error {
	if err := r.start(ctx, r.newest()); err != nil {
		return err
	}
	if err := r.await(ctx); err != nil {
		return err
	}
	r.giveUp(name)
	return nil
}

func (r *runner) move(ctx context.Context, n Node) error {
	if err := r.stop(n.Name, syscall.SIGTERM); err != nil {
		return err
	}
	r.giveUp(n.Name)
	return r.start(ctx, n)
}

func (r *runner) dataDir(n Node) string { return filepath.Join(r.dir, n.Name, "data") }

func (r *runner) wipe(ctx context.Context, nodes ...Node) error {
	for _, n := range nodes {
		r.agents[n.Name].Kill()
		if err := os.RemoveAll(r.dataDir(n)); err != nil {
			return err
		}
	}
	return r.start(ctx, nodes...)
}

// wipeAndWrite writes to the second cluster that an emptied seed starts, while its machine is unplugged.
func (r *runner) wipeAndWrite(ctx context.Context, seed Node) error {
	plug := r.unplug(seed.Name)
	defer plug()
	if err := r.wipe(ctx, seed); err != nil {
		return err
	}
	return r.retry(ctx, func() error { return r.agents[seed.Name].call(ctx, managementToken, "PUT /v1/kv/stray", "", nil) })
}

// operate repeats a command for the whole cluster until it succeeds.
func (r *runner) operate(ctx context.Context, args ...string) error {
	return r.retry(ctx, func() error {
		_, err := r.command(ctx, r.operator(), managementToken, args...)
		return err
	})
}

func (r *runner) rebuild(ctx context.Context) error {
	backup := fmt.Sprintf("round-%d.snap", r.app.round)
	if err := r.operate(ctx, "snapshot", "save", backup); err != nil {
		return err
	}
	if err := r.wipe(ctx, r.layout.Servers...); err != nil {
		return err
	}
	refused := false
	err := r.retry(ctx, func() error {
		_, err := r.command(ctx, r.operator(), managementToken, "snapshot", "restore", backup)
		refused = err != nil && strings.Contains(err.Error(), "pass -other-cluster")
		if refused {
			return nil
		}
		return err
	})
	r.remedies = slices.DeleteFunc(r.remedies, func(remedy Remedy) bool { return remedy == ConfirmRestore })
	if !refused {
		return err
	}
	r.needsRemedy(errors.New("the restore requires -other-cluster"))
	return r.operate(ctx, "snapshot", "restore", "-other-cluster", backup)
}

// upgrade follows the guide. The references have only one version here, so they keep their format.
func (r *runner) upgrade(ctx context.Context) error {
	for _, n := range r.layout.Nodes() {
		if n.Old {
			continue
		}
		if err := r.restart(ctx, n, syscall.SIGTERM); err != nil {
			return err
		}
		if err := r.await(ctx); err != nil {
			return err
		}
	}
	if !r.subject {
		return nil
	}
	return r.operate(ctx, "operator", "level", "-raise", "-auto-approve")
}

// reboot restarts a client node. The machine of the server without, if any, is off meanwhile.
func (r *runner) reboot(ctx context.Context, n Node, without string) error {
	if without == "" {
		return r.restart(ctx, n, syscall.SIGKILL)
	}
	plug := r.unplug(without)
	r.agents[without].Kill()
	if err := r.restart(ctx, n, syscall.SIGKILL); err != nil {
		return err
	}
	if err := r.await(ctx, without); err != nil {
		return err
	}
	plug()
	return r.start(ctx, r.layout.Node(without))
}

// remedy does what the row of a difference tells an operator.
func (r *runner) remedy(ctx context.Context, remedy Remedy, n Node) error {
	if remedy == ForceLeave {
		return r.operate(ctx, "force-leave", r.step.Node)
	}
	if err := r.stop(n.Name, syscall.SIGTERM); err != nil {
		return err
	}
	if err := os.Rename(r.dataDir(n), fmt.Sprintf("%s-%d", r.dataDir(n), r.app.round)); err != nil {
		return err
	}
	return r.launch(n, r.layout.otherServers(n))
}

// A peer is a server in raft's configuration.
type peer struct {
	ID, Node      string
	Leader, Voter bool
}

func (r *runner) peers(ctx context.Context) ([]peer, error) {
	var configuration struct{ Servers []peer }
	err := r.operator().call(ctx, managementToken, "GET /v1/operator/raft/configuration", "", &configuration)
	return configuration.Servers, err
}

// checkAutopilot requires what an instance refresh waits for: exactly these servers are members, vote and are healthy.
func (r *runner) checkAutopilot(ctx context.Context, servers []*agent) error {
	var health struct{ Servers []peer }
	if err := r.agents[lockHolder].call(ctx, managementToken, "GET /v1/operator/autopilot/health", "", &health); err != nil {
		return err
	}
	peers, err := r.peers(ctx)
	if err != nil {
		return err
	}
	for _, server := range servers {
		i := slices.IndexFunc(peers, func(p peer) bool { return p.Node == server.Name && p.Voter })
		if i < 0 || !slices.ContainsFunc(health.Servers, func(p peer) bool { return p.ID == peers[i].ID && p.Voter }) {
			return fmt.Errorf("%s is not a healthy voter: raft has %+v, and autopilot %+v", server.Name, peers, health.Servers)
		}
	}
	if len(peers) != len(servers) {
		return fmt.Errorf("%d servers run, but raft has %+v", len(servers), peers)
	}
	return nil
}

// checkNoticed requires that gossip no longer lists servers as alive.
func (r *runner) checkNoticed(ctx context.Context, names []string) error {
	type member struct {
		Name   string
		Status int
	}
	const alive = 1
	var members []member
	if err := r.agents[lockHolder].call(ctx, managementToken, "GET /v1/agent/members", "", &members); err != nil {
		return err
	}
	for _, name := range names {
		if slices.Contains(members, member{name, alive}) {
			return fmt.Errorf("%s still lists %s as alive", lockHolder, name)
		}
	}
	return nil
}
