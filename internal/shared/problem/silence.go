// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package problem

import "errors"

// ErrNoAnswer is what errors are that tell nothing of what was asked but that it gave no
// answer. It may give one later, so a plan warns of them and refuses nothing.
var ErrNoAnswer = errors.New("no response")

// NoAnswer returns an error with this text that is ErrNoAnswer.
func NoAnswer(text string) error { return &silence{text} }

type silence struct{ text string }

func (s *silence) Error() string        { return s.text }
func (s *silence) Is(target error) bool { return target == ErrNoAnswer }
