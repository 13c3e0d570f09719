// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/rotation"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// certify installs the nodes' CAs and certificates, and rotates them if the configuration requests it. It restarts no
// engine.
func (w *Apply) certify(ctx context.Context) (err error) {
	switch {
	case w.Want.HasOwnCA():
		err = w.rotate(ctx)
	case w.Want.TLS != nil:
		err = w.installExternal(ctx, w.inactive())
	}
	// A new CA waits until the leaving nodes have left, so that it neither disconnects them nor reaches them. An external CA
	// cannot wait if new servers need its certificates to join.
	if errors.Is(err, rotation.ErrSilent) && len(w.leaving()) > 0 && (w.Want.HasOwnCA() || !w.addsServers()) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("certificates: %w", err)
	}
	return nil
}

// certifyBefore gives the other nodes their certificates before a machine is stopped, which may have no agent. A change of CAs
// that would disconnect a node resumes in its own stage. But a new machine can only get a certificate of the new external CA,
// so it is not created while the others cannot be made to trust that.
func (w *Apply) certifyBefore(ctx context.Context, stops ...platform.Stop) (err error) {
	switch {
	case w.Want.HasOwnCA():
		err = w.rotate(ctx)
	case w.Want.TLS != nil:
		absent := w.inactive()
		for _, stop := range stops {
			if !slices.Contains(absent, stop.Node) && w.stillSilent(ctx, stop.Node) {
				absent = append(absent, stop.Node)
			}
		}
		err = w.installExternal(ctx, absent)
	}
	if err == nil {
		return nil
	}
	replaces := slices.ContainsFunc(stops, func(s platform.Stop) bool { return s.Replaces })
	if errors.Is(err, rotation.ErrSilent) && (w.Want.HasOwnCA() || (!replaces && !w.hasNewMachine(ctx))) {
		return nil
	}
	return fmt.Errorf("certificates: %w", err)
}

// hasNewMachine reports whether the agent of a server has no spec yet, and so needs a certificate before it can serve.
func (w *Apply) hasNewMachine(ctx context.Context) bool {
	for _, n := range observe.Agents(ctx, w.cluster(), w.Want.Servers()) {
		if n.Reachable() && n.Status.Spec == nil {
			return true
		}
	}
	return false
}

func (w *Apply) reportCertificates(format string, args ...any) {
	w.Step("certificates: "+format, args...)
}

func (w *Apply) rotate(ctx context.Context) error {
	agents, clients := map[string]rotation.Agent{}, map[string]rotation.Agent{}
	want := rotation.Want{Cluster: agentapi.Cluster{Name: w.Want.Name, ID: w.ID}, CARotation: w.Want.CARotation, Clients: map[string]rotation.ClientNode{}}
	for name, n := range w.Want.Nodes {
		agents[name] = w.Platform.Node(name).Agent()
		if n.Client {
			want.Clients[name] = rotation.ClientNode{Hosts: w.Want.TLS.CertificateHosts(name, w.made[name].Address), Rotation: w.Want.TLS.Rotation}
		}
	}
	for _, name := range w.inactive() {
		agents[name] = w.cluster().Node(name).Agent() // the leaving servers may be the only ones that have the CA
		if slices.Contains(w.Leaving.Clients, name) {
			agents[name] = unavailableNode{}.Agent()
		}
	}
	if len(w.leaving()) > 0 {
		want.CARotation = "" // any CA will do until they have left
	}
	err := rotation.Run(ctx, agents, want, func(format string, args ...any) {
		if s, ok := args[0].(rotation.Step); ok && s.Do == rotation.Trust {
			clients[s.Node] = agents[s.Node]
		}
		w.reportCertificates(format, args...)
	})
	if err != nil {
		return err
	}
	states, _, _ := rotation.Ask(ctx, clients) // errors are ignored, because the status of those nodes repeats the advice
	var exposed []string
	for name, p := range states {
		if p.Exposed {
			exposed = append(exposed, name)
		}
	}
	if slices.Sort(exposed); len(exposed) > 0 {
		w.Notices = append(w.Notices, plan.ExposedCA(exposed))
	}
	return nil
}

// installExternal installs the certificates of an external CA on all members but the absent ones.
func (w *Apply) installExternal(ctx context.Context, absent []string) error {
	agents, want := map[string]rotation.ExternalAgent{}, map[string]agentapi.ExternalCertificates{}
	for name, n := range w.Want.Nodes {
		if slices.Contains(absent, name) {
			continue
		}
		agents[name] = w.Platform.Node(name).Agent()
		want[name] = agentapi.ExternalCertificates{
			Cluster: agentapi.Cluster{Name: w.Want.Name, ID: w.ID}, Node: name, ClientNode: n.Client,
			Datacenter: w.Want.Options.Datacenter, Domain: w.Want.Options.Domain, CAs: w.Want.ExternalCAs, KeyPair: w.Certificates[name],
		}
	}
	if err := w.checkSameCAs(ctx, want, absent); err != nil {
		return err
	}
	return rotation.Install(ctx, agents, want, w.reportCertificates)
}

// checkSameCAs refuses to change the external CAs without some of the members, which would be disconnected.
func (w *Apply) checkSameCAs(ctx context.Context, want map[string]agentapi.ExternalCertificates, absent []string) error {
	if len(absent) == 0 {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		check := want[name]
		check.Stage = agentapi.ExternalCheck
		res, err := w.Platform.Node(name).Agent().SetExternalCertificates(ctx, check)
		if err != nil {
			return fmt.Errorf("node %s: %w", name, err)
		}
		if res.OtherCAs {
			return &problem.Cause{What: "the CAs cannot be changed now", Err: rotation.ErrSilent,
				Why:  "that would disconnect the nodes that are unavailable or being replaced: " + strings.Join(absent, ", "),
				Next: "Bring them back or replace them first, and change the CAs in a later apply."}
		}
	}
	return nil
}

// recoverCA lets the agents import the CA from their data disks when all servers of an existing cluster are new. An agent
// mounts its disks only once it has a spec, so in this one case specs are sent before certificates.
func (w *Apply) recoverCA(ctx context.Context, machines map[string]platform.Machine) error {
	existed := slices.Contains(slices.Collect(maps.Values(w.Known)), true)
	mounts := slices.ContainsFunc(slices.Collect(maps.Values(machines)), func(m platform.Machine) bool { return m.SideDisk.Disk != nil })
	if len(w.Skipped()) > 0 { // a skipped server may have the CA
		return nil
	}
	if !w.Want.HasOwnCA() || !mounts || (!existed && !w.Adopted) {
		return nil
	}
	if !caIsMissing(observe.Agents(ctx, w.cluster(), w.withLeaving().Servers())) {
		return nil
	}
	err := w.putSpecs(ctx, machines)
	err = errors.Join(err, w.awaitAllIdle(ctx))
	nodes := observe.Agents(ctx, w.cluster(), w.Want.Servers())
	if !caIsMissing(nodes) {
		return nil // the later steps report what still fails
	}
	for _, name := range nodes.Names() {
		p, perr := w.Platform.Node(name).Agent().PKI(ctx)
		if err = errors.Join(err, perr); p.CACopy != agentapi.CACopyUnread {
			continue
		}
		for _, problem := range nodes[name].Status.Problems { // these problems keep the agent from reading its disks
			err = errors.Join(err, errors.New(plan.ProblemLine(name, problem)))
		}
	}
	if err == nil && existed {
		w.Notices = append(w.Notices, plan.NewCA("no server and no data disk has the cluster's CA"))
	}
	return err
}

// caIsMissing reports whether none of the servers has a CA. It returns false if a server's spec has no TLS, because TLS is
// then being enabled for the first time.
func caIsMissing(nodes observe.Nodes) bool {
	for _, n := range nodes {
		if st := n.Status; st.PKI != nil || st.Spec != nil && st.Spec.TLS == nil {
			return false
		}
	}
	return true
}
