// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// Without a configured cluster ID, the servers of a static list derive an ID from the list and keep it. A server that is
// added later would derive a different ID from the longer list, so it asks the other servers for theirs. It accepts an ID
// only from a server that has the same cluster name and exactly the same list. Each of the two servers is then in the
// other's configuration, which is never true of a foreign cluster.

// listedTimeout is how long the listed servers have to respond.
const listedTimeout = 3 * time.Second

// ListedID queries the servers of a static list for their cluster's ID. derived is the ID that follows from the list,
// and is returned if no server reports another one. A non-empty wait explains why the ID cannot be determined yet. mux
// need not be listening.
func ListedID(ctx context.Context, mux *peernet.Mux, o Options, servers []contract.Server, derived string) (id, wait string) {
	return chooseID(o.Cluster, servers, derived, askListed(ctx, mux, o, servers))
}

// askListed returns the response of each listed server, or the zero value in its place.
func askListed(ctx context.Context, mux *peernet.Mux, o Options, servers []contract.Server) []announcement {
	ctx, cancel := context.WithTimeout(ctx, listedTimeout)
	defer cancel()
	mux.SetClusterID("")
	// Without an address, servers that are discovering their own cluster do not remember the caller.
	self := announcement{Founder: quorum.Founder{Name: o.Node}, Cluster: o.Cluster}
	responses := make([]announcement, len(servers))
	var wg sync.WaitGroup
	for i, s := range servers {
		if s.Name == o.Node {
			continue
		}
		wg.Go(func() {
			var a announcement
			err := mux.Exchange(ctx, peernet.Peer{ID: s.Name, Addr: s.Address}, discoveryRoute, self, &a)
			switch {
			case errors.Is(err, peernet.ErrKey):
				responses[i].keyErr = err
			case err != nil:
				o.Logger.Debug("a listed server does not respond", "server", s.Name, "address", s.Address, "error", err)
			default:
				responses[i] = a
			}
		})
	}
	wg.Wait()
	return responses
}

// chooseAgain is chooseID for a server that has been waiting for the given reason, which may be empty. If no server responds,
// the reason remains: the others may only be restarting, and the derived ID would separate this server from them for good.
func chooseAgain(cluster string, servers []contract.Server, derived string, responses []announcement, reason string) (id, wait string) {
	responded := slices.ContainsFunc(responses, func(a announcement) bool { return a.Cluster != "" })
	if reason != "" && !responded {
		return "", reason
	}
	return chooseID(cluster, servers, derived, responses)
}

// chooseID decides for ListedID. A server with the derived ID may itself be new, so any other ID takes precedence.
func chooseID(cluster string, servers []contract.Server, derived string, responses []announcement) (id, wait string) {
	votes, differing, confirmed := map[string]int{}, []string{}, false
	var keyErr error
	for _, a := range responses {
		switch {
		case a.keyErr != nil:
			keyErr = a.keyErr
		case a.Cluster != cluster || a.ClusterID == "":
		case a.ClusterID == derived:
			confirmed = true
		case slices.Equal(endpoints(a.Servers), endpoints(servers)):
			votes[a.ClusterID]++
		default:
			differing = append(differing, fmt.Sprintf("%s belongs to the cluster with id %s, and lists %s", a.Name, a.ClusterID, strings.Join(endpoints(a.Servers), ",")))
		}
	}
	ids := slices.SortedFunc(maps.Keys(votes), func(a, b string) int { return cmp.Or(votes[b]-votes[a], strings.Compare(a, b)) })
	switch {
	case len(ids) > 1 && votes[ids[0]] == votes[ids[1]]:
		return "", fmt.Sprintf("the listed servers belong to different clusters, with the ids %s: correct the list, or set cluster.id", strings.Join(ids, " and "))
	case len(ids) > 0:
		return ids[0], ""
	case len(differing) > 0 && !confirmed:
		return "", strings.Join(differing, "; ") + ": to add this server to that cluster, give its servers the same list as this one, and reload them"
	case keyErr != nil && !confirmed: // that server may belong to a cluster with another ID
		return "", keyErr.Error()
	}
	return derived, ""
}

// endpoints returns the servers as sorted name=address strings, so that two lists can be compared.
func endpoints(servers []contract.Server) (all []string) {
	for _, s := range servers {
		all = append(all, s.Name+"="+s.Address)
	}
	slices.Sort(all)
	return all
}
