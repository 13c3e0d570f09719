// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package edits

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A remedy is what a user does after reading a piece of advice.
type remedy struct {
	advice *regexp.Regexp
	// follow corrects the refused edit of the configuration from, or returns the configurations to apply before it. subjects
	// has what the advice's group has matched, for each occurrence.
	follow func(e *edit, from Config, subjects []string) (first []Config)
}

// remedies must cover every refusal. The first one that matches is followed.
var remedies = []remedy{
	{regexp.MustCompile(`(?s)(datacenter): .*?Revert the change`), revertValue},
	{regexp.MustCompile(`Add the public key of the provider's ssh key to (gce.public_key)`), addOwnKey},
	{regexp.MustCompile(`node (\w+): .*\s+.*replace the node with one of another name`), renameNodes},
	{regexp.MustCompile(`Remove node (\w+) and apply; then add it`), removeFirst},
	{regexp.MustCompile(`Remove the client nodes, change the key, and add them again`), changeKeyWithoutClients},
	{regexp.MustCompile(`or change (binary_version)`), pinOwnVersion},
	{regexp.MustCompile(`first set voter = false on them, and apply`), demoteFirst},
	{regexp.MustCompile(`Remove or replace one server per apply|Change one address per apply`), oneByOne},
}

func revertValue(e *edit, from Config, paths []string) []Config {
	e.Config = e.withValues(paths[0], from)
	return nil
}

func addOwnKey(e *edit, _ Config, paths []string) []Config {
	e.set(paths[0], fmt.Sprint(e.Values[paths[0]], "\n", e.publicKey))
	return nil
}

func pinOwnVersion(e *edit, _ Config, paths []string) []Config {
	e.set(paths[0], Version(e.Build))
	return nil
}

func renameNodes(e *edit, _ Config, names []string) []Config {
	for _, name := range names {
		was := e.clone()
		other := fmt.Sprint("n", e.next())
		e.remove(name)
		e.Nodes[other] = was.Nodes[name]
		for path, value := range was.Values {
			if attribute, ok := strings.CutPrefix(path, "nodes."+name+"."); ok {
				e.Values["nodes."+other+"."+attribute] = value
			}
		}
	}
	return nil
}

func removeFirst(_ *edit, from Config, names []string) []Config {
	for _, name := range names {
		from = from.withNode(name, Config{})
	}
	return []Config{from}
}

func changeKeyWithoutClients(e *edit, from Config, _ []string) []Config {
	without := removeFirst(e, from, from.Names(Client))[0]
	return []Config{without, without.withValues("gossip_key", e.Config)}
}

// demoteFirst keeps the removed voters as non-voters for one apply, in which the edit's voters take over.
func demoteFirst(e *edit, from Config, _ []string) []Config {
	first := from.clone()
	for _, name := range slices.Concat(from.Names(Voter), e.Names(Voter)) {
		n, exists := from.Nodes[name]
		if !exists {
			n = e.Nodes[name]
		}
		n.Role = NonVoter
		if e.Nodes[name].Role == Voter {
			n.Role = Voter
		}
		first.Nodes[name] = n
	}
	removed := slices.DeleteFunc(first.Names(), func(name string) bool { return e.Nodes[name].Role != "" })
	return append([]Config{first}, removeFirst(e, first, removed)...)
}

// oneByOne replaces each machine in an apply of its own.
func oneByOne(e *edit, from Config, _ []string) (steps []Config) {
	for _, name := range from.Names(Voter, NonVoter) {
		if n, stays := e.Nodes[name]; stays && n.Machine != from.Nodes[name].Machine {
			from = from.clone()
			from.Nodes[name] = Node{Role: from.Nodes[name].Role, Machine: n.Machine}
			steps = append(steps, from)
		}
	}
	return steps
}

// followAdvice is rule 7. It ends any faults first, which no edit can do. That includes an apply without the edit, as several
// refusals advise. An edit may be refused for several reasons in turn, but never twice with the same advice.
func (s *sequence) followAdvice(e *edit) error {
	faulty := s.faultyStep
	if s.troubled() {
		if err := s.endFaults(); err != nil {
			return err
		}
	}
	e.Config = e.clone()
	if faulty {
		e.Values["provision"] = s.config.Values["provision"]
	}
	unused := slices.Clone(remedies)
	for {
		p, err := s.plan(e.Config, demands{})
		if err != nil {
			return err
		}
		if p.Refusal == "" {
			return s.complete(e.Config, e.reach, p)
		}
		i := slices.IndexFunc(unused, func(r remedy) bool { return r.advice.MatchString(p.Refusal) })
		if i < 0 {
			return fmt.Errorf("rule 7: the advice was followed already, or advice.go has no remedy for it: %s", p.Refusal)
		}
		if err := s.follow(unused[i], e, p.Refusal); err != nil {
			return fmt.Errorf("rule 7: the advice does not work: %w", err)
		}
		unused = slices.Delete(unused, i, i+1)
	}
}

func (s *sequence) follow(r remedy, e *edit, refusal string) error {
	s.note("follow the advice: %s", r.advice)
	var subjects []string
	for _, match := range r.advice.FindAllStringSubmatch(refusal, -1) {
		subjects = append(subjects, match[1:]...)
	}
	for _, c := range r.follow(e, s.config, slices.Compact(subjects)) {
		p, err := s.plan(c, demands{acceptance: true})
		if err != nil {
			return err
		}
		if err := s.complete(c, e.reach, p); err != nil {
			return err
		}
	}
	return nil
}

// complete applies the plan for c to a healthy cluster.
func (s *sequence) complete(c Config, r reach, p Plan) error {
	s.backlog = s.backlog.with(s.config, &edit{Config: c, reach: r})
	s.config = c.clone()
	if err := s.apply(p, Interruption{}, demands{success: true, quorum: !s.backlog.asksForOutage()}); err != nil {
		return err
	}
	return s.checkConverged()
}
