// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// FirstCheckGrace is how long a rollout waits for a server's first health check. A server that gets none is not a backend.
const FirstCheckGrace = 2 * time.Minute

func balancerOf(nodes []Node, name string) *api.LoadBalancer {
	if i := slices.IndexFunc(nodes, func(n Node) bool { return n.Name == name }); i >= 0 {
		return nodes[i].Balancer
	}
	return nil
}

func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// NeedsDrain reports whether a load balancer may be sending requests to the named server, and has another one to send them to.
func NeedsDrain(nodes []Node, name string, drain time.Duration) bool {
	lb := balancerOf(nodes, name)
	if lb == nil || lb.State == api.BalancerNotReady && ms(lb.StateMS) >= drain {
		return false
	}
	return slices.ContainsFunc(nodes, func(n Node) bool { return n.Name != name && !n.Client })
}

// MayDrain returns why the named server may not be drained yet, or the empty string. The load balancer must first have
// seen the other servers healthy. MayStop handles servers that are down.
func MayDrain(nodes []Node, name string, rejoin time.Duration) string {
	unchecked := rejoin
	if own := balancerOf(nodes, name); own != nil && own.Checked { // without a health check so far, the load balancer may not exist yet
		unchecked += FirstCheckGrace
	}
	for _, n := range nodes {
		switch lb := n.Balancer; {
		case n.Name == name, n.Client:
		case lb == nil:
			if why := n.problemOf(health.EngineStarting); why != "" {
				return why
			}
		case lb.State == api.BalancerDraining:
			return fmt.Sprintf("node %s is draining; to cancel that, run holdfast operator drain -cancel there", n.Name)
		case lb.State != api.BalancerReady:
			if n.Voter || ms(lb.StateMS) < FirstCheckGrace {
				return fmt.Sprintf("node %s fails its health checks", n.Name)
			}
		case lb.PassingMS == 0 && ms(lb.StateMS) < unchecked:
			return fmt.Sprintf("node %s has not received a health check since it became ready", n.Name)
		case lb.PassingMS > 0 && ms(lb.PassingMS) < rejoin:
			return fmt.Sprintf("node %s has passed its health checks for less than %v", n.Name, rejoin)
		}
	}
	return ""
}

// IsDrained returns why the load balancer may still be sending requests to the named server, or the empty string.
func IsDrained(nodes []Node, name string, drain time.Duration) string {
	switch lb := balancerOf(nodes, name); {
	case lb == nil:
		return fmt.Sprintf("the engine of node %s does not respond", name)
	case lb.State != api.BalancerDraining:
		return fmt.Sprintf("the drain of node %s was canceled", name)
	case ms(lb.StateMS) < drain:
		return fmt.Sprintf("node %s has been draining for less than %v", name, drain)
	}
	return ""
}

// withDrains adds the drain to the text of each operation that stops a server behind a load balancer.
func (ops Operations) withDrains(old, want spec.Cluster) Operations {
	if !old.Options.LoadBalancer.Enabled() || !want.Options.LoadBalancer.Enabled() || len(old.Servers()) < 2 {
		return ops
	}
	drain, _ := want.Options.LoadBalancer.Times()
	for i, o := range ops {
		stops := o.Kind == KindRestart || o.Kind == KindConvert || o.Kind == KindLeave || o.Effect == EffectStop || o.Effect == EffectReplace
		if stops && !old.Nodes[o.Node].Client {
			ops[i].Text += fmt.Sprintf(", after draining it for %v", drain)
		}
	}
	return ops
}
