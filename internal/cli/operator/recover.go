// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

var operatorRecoverCommand = command.Command{
	Synopsis: "Recover from the permanent loss of a majority of the servers",
	Usage:    "[options]",
	Help: `Restores a quorum from the surviving servers. Start all of them, then run this command once, as root,
on one of them. It lists the servers that respond, asks for confirmation, and restarts the local
engine. The survivors continue from the most complete log among them. All partitions are recovered,
unless -partition names one. Without a token, requests to a loopback address use the agent's owner token.

  $ sudo holdfast operator recover

WRITES THAT ONLY THE LOST SERVERS HAD ARE LOST. If you can restore a majority with its disks, do that
instead: it loses nothing. A lost server that returns later exits when it reaches a survivor. Add
replacements as usual, for example with terraform apply.`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		r := recovery{}
		r.Define(env, flags)
		r.RunsOnNode()
		r.DefinePartition(flags)
		flags.Lookup("partition").Usage = "`name` of the partition (default: all partitions)"
		flags.StringVar(&r.socket, "agent-socket", units.DefaultSocket, "`path` of the agent's socket, used to restart the engine")
		r.approval = command.NewApproval(env, flags, command.RefuseUnattended)
		return command.WithoutArgs(r.run)
	},
}

type recovery struct {
	command.Target
	socket   string
	approval *command.Approval
}

// survivor is a surviving server, in the format of peers.json.
type survivor struct {
	ID       string `json:"id"`
	Address  string `json:"address"`
	NonVoter bool   `json:"non_voter"`
}

func (r *recovery) run(ctx context.Context) error {
	owner := r.DefaultToOwnerToken(ctx, r.socket)
	c, asking, done, err := r.Client(ctx)
	if err != nil {
		return err
	}
	defer done()
	if owner {
		command.AwaitOwnerToken(asking, c, r.Partition)
	}
	node, err := c.Stores(asking)
	if err != nil {
		return err
	}
	if len(node.Stores) == 0 {
		return notAServer(node.Node)
	}
	found := false
	for _, s := range node.Stores {
		for _, p := range s.Partitions {
			if r.Partition != "" && p.Name != r.Partition {
				continue
			}
			if found = true; p.Leader != "" {
				fmt.Fprintf(r.Env.Stdout, "Nothing to do: %s leads the partition %s.\n", p.Leader, p.Name)
				continue
			}
			if err := r.recoverPartition(ctx, c, &node, s.Path, &p); err != nil {
				return err
			}
		}
	}
	if !found {
		return fmt.Errorf("node %s has no partition %q", node.Node, r.Partition)
	}
	return nil
}

// recoverPartition recovers one partition. It writes the survivors to peers.json and restarts the engine.
func (r *recovery) recoverPartition(ctx context.Context, c *api.Client, node *api.NodeStores, path string, p *api.Partition) error {
	asking, cancel := context.WithTimeout(ctx, command.CallTimeout)
	defer cancel()
	conf, err := c.RaftConfiguration(asking, p.Name)
	if err != nil {
		return err
	}
	known, err := c.Level(asking, p.Name) // makes the server query all other servers
	if err != nil {
		return err
	}
	servers := known.Recovery
	if len(servers) == 0 { // the engine has just found a leader, or is of the previous release
		for _, s := range conf.Servers {
			servers = append(servers, api.RecoveryServer{ID: s.ID, Address: s.Address, Voter: s.Voter, Responds: known.Servers[s.ID] > 0})
		}
	}
	peers, lost, voters := r.survivors(node, p, servers)
	votes := 0
	for _, s := range peers {
		if !s.NonVoter {
			votes++
		}
	}
	switch {
	case len(lost) == 0 || 2*votes > voters:
		return command.Refuse(fmt.Sprintf("%d of %d voters respond, which is a majority: they will elect a leader automatically", votes, voters), "Wait a few seconds. If there is still no leader, check `holdfast status` on each server.")
	case votes == 0:
		fmt.Fprintln(r.Env.Stdout, "No survivor is a voter, so their logs may be far behind. The recovery makes them voters.")
		for i := range peers {
			peers[i].NonVoter = false
		}
	}
	if err := r.checkLocalNode(asking, node, path); err != nil {
		return err
	}
	question := fmt.Sprintf("Permanently abandon %s? Type the cluster's name.", strings.Join(lost, ", "))
	effect := fmt.Sprintf("Keep %s powered off. If a majority of the old voters returns and cannot reach a survivor, it forms a second cluster.", strings.Join(lost, ", "))
	if err := r.approval.Confirm(command.Question{Effects: []string{effect}, Text: question, Answer: node.Cluster}); err != nil {
		return err
	}
	list, err := json.MarshalIndent(peers, "", "  ")
	if err != nil {
		return err
	}
	path = filepath.Join(path, "raft", p.Name, "peers.json")
	if err := statefile.WriteOwned(path, append(list, '\n'), statefile.Mine(0o644)); err != nil { // not secret, and the engine's user must be able to read it
		return command.Refuse(err.Error(), "Run it as root.")
	}
	return r.restart(ctx, c, node, p.Name, path)
}

// checkLocalNode verifies that the responding node runs on this machine. Other nodes may use the same store path, and
// HOLDFAST_HTTP_ADDR may list all of them.
func (r *recovery) checkLocalNode(ctx context.Context, node *api.NodeStores, path string) error {
	id, err := store.Read(path)
	if err != nil {
		return command.Refuse(err.Error(), "Run it as root on the machine of node "+node.Node+", or specify this machine's node with -http-addr.")
	}
	if id.NodeID != node.NodeID {
		return command.Refuse(fmt.Sprintf("node %s responded, but %s on this machine is the store of node %s", node.Node, path, id.Node), "Specify this machine's node with -http-addr.")
	}
	if agent, err := agentapi.NewClient(r.socket).Status(ctx); err == nil && (agent.Node != node.Node || agent.Spec != nil && agent.Spec.Cluster.ID != node.ClusterID) {
		return command.Refuse(fmt.Sprintf("node %s responded, but the agent at %s belongs to another node, %s", node.Node, r.socket, agent.Node), "Specify the agent's socket with -agent-socket.")
	}
	return nil
}

// survivors prints the servers and splits them into those that responded (peers) and the lost ones. voters counts the
// voters of both groups.
func (r *recovery) survivors(node *api.NodeStores, p *api.Partition, servers []api.RecoveryServer) (peers []survivor, lost []string, voters int) {
	fmt.Fprintf(r.Env.Stdout, "The partition %s of the cluster %s has no leader. %s has its log up to entry %d, %d of them applied, and %d keys.\n\n",
		p.Name, node.Cluster, node.Node, p.LastIndex, p.AppliedIndex, p.Keys)
	w := command.NewTable(r.Env.Stdout, "SERVER", "ADDRESS", "VOTER", "RESPONDS")
	word := map[bool]string{true: "yes", false: "no"}
	for _, s := range servers {
		w.Printf("%s\t%s\t%s\t%s\n", s.ID, s.Address, word[s.Voter], word[s.Responds])
		if s.Voter {
			voters++
		}
		if s.Responds {
			peers = append(peers, survivor{s.ID, s.Address, !s.Voter})
		} else {
			lost = append(lost, s.ID)
		}
	}
	_ = w.Flush() // Set.Run reports write errors on standard output
	slices.SortFunc(peers, func(a, b survivor) int { return strings.Compare(a.ID, b.ID) })
	return peers, lost, voters
}

// recoverTime is how long to wait for a leader after the restart.
const recoverTime = time.Minute

var errNoLeaderYet = errors.New("the engine is running, but reports no leader")

// restart restarts the engine so that it reads the peers.json at path, and waits for a leader.
func (r *recovery) restart(ctx context.Context, c *api.Client, node *api.NodeStores, partition, path string) error {
	written, err := os.Stat(path)
	if err != nil {
		return err
	}
	if _, err := agentapi.NewClient(r.socket).Restart(ctx); err != nil {
		fmt.Fprintf(r.Env.Stdout, "Restart the engine of %s now: no agent is available to restart it (%v).\n", node.Node, err)
	}
	ctx, cancel := context.WithTimeout(ctx, recoverTime)
	defer cancel()
	for last := errNoLeaderYet; ; {
		now, err := c.Stores(ctx)
		for _, s := range now.Stores {
			for _, p := range s.Partitions {
				if p.Name == partition && p.Leader != "" && p.AppliedIndex == p.CommitIndex && p.CommitIndex > 0 && !now.StartedAt.Equal(node.StartedAt) {
					fmt.Fprintf(r.Env.Stdout, "Success! %s leads the partition %s, with %d keys.\n", p.Leader, partition, p.Keys)
					return nil
				}
				if p.Name == partition && p.Waiting != "" {
					last = errors.New(p.Waiting)
				}
			}
		}
		if unused, err := os.Stat(path + ".unused"); err == nil && os.SameFile(written, unused) {
			return &problem.Cause{What: "the recovery was canceled", Why: "a leader or another server has appeared", Next: "Check `holdfast status`. If there is still no leader, run this command again."}
		}
		if err != nil && ctx.Err() == nil {
			last = err
		}
		if !retry.Sleep(ctx, 500*time.Millisecond) {
			return &problem.Cause{What: "there is no leader yet", Why: last.Error(), Next: "Check that all survivors are running. `holdfast status` and the engine's log show what the recovery is waiting for."}
		}
	}
}
