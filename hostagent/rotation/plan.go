// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package rotation

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// Want is the desired state of the nodes' certificates.
type Want struct {
	Cluster agentapi.Cluster
	// CARotation is the rotation value, an arbitrary string, that the newest CA must have been created with. If the CA
	// has a different value, it is replaced. An empty CARotation accepts any CA. A value derived with Continue counts
	// as the original value.
	CARotation string
	// Replace lists the fingerprints of the node certificates to reissue.
	Replace []string
	// Hold stops after the new CA has been created and is trusted, so that clients can receive it before any server
	// presents a certificate that it issued. The next run without Hold completes the rotation.
	Hold bool
	// Clients are the client nodes, by name. All other nodes are servers.
	Clients map[string]ClientNode
	// Silent lists the unresponsive nodes. Run fills it in.
	Silent []string
}

// Do is the kind of a step.
type Do string

// The kinds of steps.
const (
	Make   Do = "make"   // create a CA on one node
	Import Do = "import" // import the CA and its key from another node
	Await  Do = "await"  // wait until the engine uses the node's current files
	Issue  Do = "issue"  // reissue the node's certificate
	Forget Do = "forget" // retire the older CAs
	Trust  Do = "trust"  // install the CA without its key on a client node
	Sign   Do = "sign"   // have a server sign the certificate of a client node
)

// Step is one action on one node.
type Step struct {
	Do       Do     `json:"do"`
	Node     string `json:"node"`
	From     string `json:"from,omitempty"` // the server of Import, Trust and Sign
	CA       string `json:"ca,omitempty"`   // fingerprint, or Unmade if an earlier step creates the CA
	Rotation string `json:"rotation,omitempty"`
}

// Unmade is the placeholder for the fingerprint of a CA that has not been created yet.
const Unmade = "new"

// String describes the step, for example "b: import the CA 3f2a9c81 and its key from a".
func (s Step) String() string {
	ca := "the CA " + short(s.CA)
	if s.CA == Unmade {
		ca = "the new CA"
	}
	switch s.Do {
	case Make:
		return fmt.Sprintf("%s: create a CA", s.Node)
	case Import:
		return fmt.Sprintf("%s: import %s and its key from %s", s.Node, ca, s.From)
	case Trust:
		return fmt.Sprintf("%s: trust %s from %s, without its key", s.Node, ca, s.From)
	case Sign:
		return fmt.Sprintf("%s: have %s sign a client node certificate with %s", s.Node, s.From, ca)
	case Await:
		return fmt.Sprintf("%s: wait until the engine uses its certificates", s.Node)
	case Issue:
		return fmt.Sprintf("%s: regenerate the key and certificate, signed by %s", s.Node, ca)
	default:
		return fmt.Sprintf("%s: trust only %s", s.Node, ca)
	}
}

func short(fingerprint string) string { return fingerprint[:min(len(fingerprint), 8)] }

// Errors that stop a plan.
var (
	// ErrSilent means that the next step could disconnect an unresponsive node.
	ErrSilent = errors.New("a node does not respond")
	// ErrForeign means that a node has the certificates of another cluster or node.
	ErrForeign = errors.New("a node has an unexpected identity")
	// ErrNoKey means that no node can sign with the newest CA.
	ErrNoKey = errors.New("no node has the CA's key")
	// ErrUnread means that no node has a CA, but one may be on data disks that an agent has not read.
	ErrUnread = errors.New("a node has not read its data disks, which may hold the cluster's CA")
	// ErrContradiction means that the nodes disagree about which CA is the newest.
	ErrContradiction = errors.New("the nodes have conflicting CA state")
)

// mark precedes the suffix that Continue adds to a rotation value.
const mark = "+"

// Continue returns the rotation value for a new CA when the configured value has not changed. have is the value of the
// CA that is being replaced, and again becomes the suffix that makes the new value different. The result still
// satisfies the configured value, so it does not trigger another rotation.
func Continue(have, again string) string {
	base, _, _ := strings.Cut(have, mark)
	return base + mark + again
}

// satisfies reports whether a CA's rotation value (have) meets the wanted value.
func satisfies(have, want string) bool {
	return want == "" || have == want || strings.HasPrefix(have, want+mark)
}

// Plan returns the steps that bring the nodes from their reported state to want. If it returns both steps and an error,
// the steps are safe to run, and the error prevents further ones.
func Plan(nodes map[string]agentapi.PKI, want Want) (steps []Step, err error) {
	said := maps.Clone(nodes)
	for {
		s, err := next(said, want)
		if s == nil || err != nil {
			return steps, err
		}
		steps = append(steps, *s)
		said[s.Node] = after(said, want, *s)
	}
}

// next returns the first step, or nil if there is nothing to do.
func next(nodes map[string]agentapi.PKI, want Want) (*Step, error) {
	names := slices.Sorted(maps.Keys(nodes))
	if err := foreign(names, nodes, want.Cluster); err != nil || len(names) == 0 {
		return nil, err
	}
	servers, clients := split(names, want)
	if len(servers) == 0 {
		return nil, fmt.Errorf("%w: no server responds", ErrNoKey)
	}
	newest, err := newestCA(servers, nodes)
	if err != nil {
		return nil, err
	}
	if newest == "" {
		if i := slices.IndexFunc(servers, func(n string) bool { return nodes[n].CACopy == agentapi.CACopyUnread }); i >= 0 {
			return nil, fmt.Errorf("%w: %s. Fix the problems that its agent reports, and try again", ErrUnread, servers[i])
		}
		return ifAllResponsive(want, &Step{Do: Make, Node: servers[0], Rotation: want.CARotation})
	}
	isNewest := func(p agentapi.PKI) bool { return len(p.CAs) > 0 && p.CAs[0].Fingerprint == newest }
	at := slices.IndexFunc(servers, func(n string) bool { return isNewest(nodes[n]) && nodes[n].CAKey })
	if at < 0 {
		return nil, fmt.Errorf("%w: it is that of %s", ErrNoKey, short(newest))
	}
	source := servers[at]
	for _, n := range servers {
		if !isNewest(nodes[n]) || !nodes[n].CAKey {
			return &Step{Do: Import, Node: n, From: source, CA: newest}, nil
		}
	}
	for _, n := range clients {
		if s := provide(nodes, n, want.Clients[n], newest, source); s != nil {
			return s, nil
		}
	}
	// Each remaining step requires all nodes to be responsive and up to date.
	s := nextAfterTrust(names, nodes, want, newest, source)
	if s == nil || want.Hold && s.Do != Make {
		return nil, nil
	}
	for _, n := range names {
		if nodes[n].Behind != "" {
			return &Step{Do: Await, Node: n}, nil
		}
	}
	return ifAllResponsive(want, s)
}

// nextAfterTrust returns the next step once every node trusts the newest CA.
func nextAfterTrust(names []string, nodes map[string]agentapi.PKI, want Want, newest, source string) *Step {
	for _, n := range names {
		if c := nodes[n].Certificate; c != nil && (c.Issuer != newest || slices.Contains(want.Replace, c.Fingerprint)) {
			if !nodes[n].CAKey {
				return &Step{Do: Sign, Node: n, From: source, CA: newest}
			}
			return &Step{Do: Issue, Node: n, CA: newest}
		}
	}
	for _, n := range names {
		if len(nodes[n].CAs) > 1 {
			return &Step{Do: Forget, Node: n, CA: newest}
		}
	}
	if !satisfies(nodes[source].CARotation, want.CARotation) {
		return &Step{Do: Make, Node: source, Rotation: want.CARotation}
	}
	return nil
}

// ifAllResponsive returns s if every node is responsive, and ErrSilent otherwise.
func ifAllResponsive(want Want, s *Step) (*Step, error) {
	if len(want.Silent) == 0 {
		return s, nil
	}
	return nil, fmt.Errorf("%w: %s. Steps that could disconnect it are not run until it responds; the next step is: %v", ErrSilent, strings.Join(want.Silent, ", "), *s)
}

func foreign(names []string, nodes map[string]agentapi.PKI, c agentapi.Cluster) error {
	for _, n := range names {
		p := nodes[n]
		switch {
		case p.External:
			return fmt.Errorf("%w: %s. Replace them through tls.ca_certificates and tls_certificates", ErrExternal, n)
		case p.Cluster.ID != "" && p.Cluster.ID != c.ID:
			return fmt.Errorf("%w: %s has certificates of cluster %s %s, but %s %s was expected", ErrForeign, n, p.Cluster.Name, p.Cluster.ID, c.Name, c.ID)
		case p.Node != "" && p.Node != n:
			return fmt.Errorf("%w: the certificates belong to node %s, but %s was expected", ErrForeign, p.Node, n)
		}
	}
	return nil
}

// newestCA returns the fingerprint of the CA that no node lists after another CA, or "" if no CA exists. If two nodes
// created CAs concurrently, it prefers the one that more nodes trust, and then the more recent one.
func newestCA(names []string, nodes map[string]agentapi.PKI) (string, error) {
	known, older, trusts := map[string]agentapi.Certificate{}, map[string]bool{}, map[string]int{}
	for _, n := range names {
		for i, c := range nodes[n].CAs {
			known[c.Fingerprint] = c
			trusts[c.Fingerprint]++
			older[c.Fingerprint] = older[c.Fingerprint] || i > 0
		}
	}
	if len(known) == 0 {
		return "", nil
	}
	var newest []agentapi.Certificate
	for f, c := range known {
		if !older[f] {
			newest = append(newest, c)
		}
	}
	if len(newest) == 0 {
		return "", fmt.Errorf("%w: the nodes disagree about which CA is the newest", ErrContradiction)
	}
	return slices.MinFunc(newest, func(a, b agentapi.Certificate) int {
		return cmp.Or(trusts[b.Fingerprint]-trusts[a.Fingerprint], b.NotBefore.Compare(a.NotBefore), cmp.Compare(a.Fingerprint, b.Fingerprint))
	}).Fingerprint, nil
}

// after predicts the state that a node reports after a step.
func after(nodes map[string]agentapi.PKI, want Want, s Step) agentapi.PKI {
	p := nodes[s.Node]
	switch s.Do {
	case Make:
		p.CAs = append([]agentapi.Certificate{{Fingerprint: Unmade}}, p.CAs...)
		p.CAKey, p.CARotation, p.Cluster, p.Node = true, s.Rotation, want.Cluster, s.Node
	case Import, Trust:
		from := nodes[s.From]
		cas := slices.Clone(from.CAs)
		for _, c := range p.CAs {
			if !slices.ContainsFunc(cas, func(o agentapi.Certificate) bool { return o.Fingerprint == c.Fingerprint }) {
				cas = append(cas, c)
			}
		}
		if len(p.CAs) > 0 && p.CAs[0].Fingerprint == s.CA {
			cas = p.CAs // only the key was missing
		}
		p.CAs, p.CAKey, p.CARotation, p.Cluster, p.Node = cas, s.Do == Import, from.CARotation, want.Cluster, s.Node
	case Await:
		p.Behind = ""
	case Issue:
		p.Certificate = &agentapi.Certificate{Issuer: s.CA}
	case Sign:
		c := want.Clients[s.Node]
		p.Certificate, p.Rotation = &agentapi.Certificate{Issuer: s.CA, ClientNode: true, Hosts: append([]string{""}, c.Hosts...)}, c.Rotation
	case Forget:
		p.CAs = p.CAs[:1]
	}
	return p
}
