// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package edits

import "strings"

// Tour makes each move that only Everything has once, without faults, and then every interlude. Its results are
// those of Run.
func Tour(w World, shape Shape) (history string, err error) {
	s := newSequence(w, shape, Everything, 0)
	err = s.tour()
	return strings.Join(s.history, "\n"), err
}

func (s *sequence) tour() error {
	if err := s.create(); err != nil {
		return err
	}
	for _, group := range wideMoves {
		for _, m := range group.moves {
			if m.only != "" && m.only != s.config.Shape {
				continue
			}
			if err := s.visit(m.do, group.reach); err != nil {
				return err
			}
		}
	}
	if err := s.adopt(); err != nil {
		return err
	}
	if err := s.reimport(); err != nil {
		return err
	}
	return s.moveToPool()
}

// visit makes one move on a cluster that has a client node.
func (s *sequence) visit(do func(*edit), r reach) error {
	if len(s.config.Names(Client)) == 0 {
		e := &edit{Config: s.config.clone(), source: s.source}
		e.add(Client)
		if err := s.attempt(e, Interruption{}); err != nil {
			return err
		}
	}
	e := &edit{Config: s.config.clone(), source: s.source, reach: r}
	do(e)
	return s.attempt(e, Interruption{})
}
