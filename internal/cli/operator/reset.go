// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package operator

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agent"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/datadir"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

var operatorResetCommand = command.Command{
	Synopsis: "Reset a server with a corrupt log and rejoin the cluster",
	Usage:    "-http-addr OTHER [options] PATH",
	Help: `Resets a server whose engine cannot start because its log or identity is corrupt, while the others
keep serving. Run it as root on that machine, with the store's directory and the address of another
server. It renames the directory, and the server rejoins as a new member, replicates the data, and
then becomes a voter.

  $ sudo holdfast operator reset-server -http-addr https://10.0.0.2:8501 -ca-file ca.crt \
      -client-cert client.root.crt -client-key client.root.key /srv/holdfast/data1/store

It also repairs a server that is quarantined because its data differs from the majority. Stop its engine first.

It is refused while an engine has the store open, or if the others have no leader: in that case, see
holdfast operator recover. Delete the renamed directory once the server votes again. If the status reported
lost writes, that directory may have their last copy: save them first with holdfast snapshot salvage.`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		r := reset{}
		r.Define(env, flags)
		r.RunsOnNode()
		flags.StringVar(&r.dir, "dir", units.DefaultDir, "the agent's `directory`, if the node has an agent")
		r.approval = command.NewApproval(env, flags, command.RefuseUnattended)
		return func(ctx context.Context, args []string) error {
			if len(args) != 1 || !filepath.IsAbs(args[0]) {
				return command.Usage("expected one absolute PATH: the directory of the store")
			}
			return r.run(ctx, filepath.Clean(args[0]))
		}
	},
}

type reset struct {
	command.Target
	dir      string
	approval *command.Approval
}

func (r *reset) run(ctx context.Context, path string) error {
	id, err := store.Read(path)
	var lock *store.Lock
	if err == nil || errors.Is(err, store.ErrCorrupt) { // an engine may have opened the store before its identity became corrupt
		lock, err = store.LockDir(path)
	}
	if errors.Is(err, store.ErrLocked) {
		return command.Refuse(err.Error(), "Stop the engine, if it cannot be used: sudo systemctl stop holdfast-engine.")
	}
	if err != nil {
		return command.Refuse(err.Error(), "Specify the directory that contains "+store.FileName+".")
	}
	defer func() { _ = lock.Close() }() // the lock moves with the renamed directory
	others, err := r.checkQuorum(ctx, id)
	if err != nil {
		return err
	}
	aside := path + datadir.ResetSuffix + time.Now().UTC().Format("20060102T150405Z")
	fmt.Fprintf(r.Env.Stdout, "The cluster %s remains available without this server: %s is the leader.\n%s will be renamed to %s, and the server will join as a new member.\n", others.Cluster, others.leader, path, aside)
	if unrelated := datadir.Unrelated(path); len(unrelated) > 0 {
		fmt.Fprintf(r.Env.Stdout, "These entries are not part of the store, but move with it. Move them back if they are needed: %q\n", unrelated)
	}
	if err := r.approval.Confirm(command.Question{Text: "Reset this server? Type the cluster's name.", Answer: others.Cluster}); err != nil {
		return err
	}
	_, statErr := os.Stat(r.dir)
	noAgent := errors.Is(statErr, fs.ErrNotExist) || errors.Is(statErr, syscall.ENOTDIR)
	if err := os.Rename(path, aside); err != nil {
		next := "apply the cluster or run `holdfast agent replace-store`."
		if noAgent {
			next = "start the engine."
		}
		return command.Refuse(err.Error(), "If it is a mount point, attach a blank disk to the server, and "+next)
	}
	if noAgent {
		fmt.Fprintln(r.Env.Stdout, r.Env.Hint("Start the engine as usual: it recreates the store. holdfast status shows when the server becomes a voter."))
		return nil
	}
	made, err := agent.ReplaceStore(agent.Options{Dir: r.dir, Systemd: r.dir == units.DefaultDir, Logger: hclog.NewNullLogger()}, path)
	if err != nil {
		return errors.Join(err, os.Rename(aside, path))
	}
	fmt.Fprintf(r.Env.Stdout, "Created the store %s.\n", made)
	socket := filepath.Join(r.dir, "agent.sock")
	if r.dir == units.DefaultDir {
		socket = units.DefaultSocket
	}
	if _, err := agentapi.NewClient(socket).Start(ctx); err != nil { // an engine stopped for the reset would otherwise stay stopped
		return &problem.Cause{What: "the engine has not started yet", Why: err.Error(), Next: "Start it manually or with the next apply: all other steps are complete."}
	}
	fmt.Fprintln(r.Env.Stdout, r.Env.Hint("The agent starts the engine with it; holdfast status shows when the server becomes a voter."))
	return nil
}

// remainingCluster is the status of a cluster that remains available without the server being reset.
type remainingCluster struct {
	api.NodeStores

	leader string
}

// checkQuorum verifies that the cluster has a quorum without this server. In that case the other servers have every
// acknowledged write.
func (r *reset) checkQuorum(ctx context.Context, id store.Identity) (remainingCluster, error) {
	c, ctx, done, err := r.Client(ctx)
	if err != nil {
		return remainingCluster{}, err
	}
	defer done()
	s, err := c.Stores(ctx)
	if err != nil {
		return remainingCluster{}, command.Refuse("no other server responds: "+err.Error(), "Specify one with -http-addr. If a majority is lost, see `holdfast operator recover`.")
	}
	return checkRemainingCluster(s, id)
}

// checkRemainingCluster performs that check on another server's status. id is empty if the store's identity file is corrupt.
func checkRemainingCluster(s api.NodeStores, id store.Identity) (remainingCluster, error) {
	if id.ClusterID != "" && id.ClusterID != s.ClusterID {
		return remainingCluster{}, command.Refuse(fmt.Sprintf("the store belongs to the cluster %s (%s), but %s (%s) responds at this address", id.Cluster, id.ClusterID, s.Cluster, s.ClusterID),
			"Specify a server of the store's cluster with -http-addr.")
	}
	node := id.Node
	var leaderless []string
	leader := ""
	for _, st := range s.Stores {
		for _, p := range st.Partitions {
			if leader = p.Leader; p.Leader == "" || p.Leader == node {
				leaderless = append(leaderless, p.Name)
			}
		}
	}
	switch {
	case s.Node == node:
		return remainingCluster{}, command.Refuse("node "+node+" responds at this address: its engine is running", "Specify another server with -http-addr.")
	case len(s.Stores) == 0:
		return remainingCluster{}, notAServer(s.Node)
	case len(leaderless) > 0 || leader == "":
		slices.Sort(leaderless)
		return remainingCluster{}, command.Refuse("the other servers have no leader for "+strings.Join(leaderless, ", "), "Bring another server back first, or see `holdfast operator recover`.")
	}
	return remainingCluster{s, leader}, nil
}
