// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package problem

import "errors"

// ErrNoAnswer matches errors that mean only that the target did not respond. The target may respond later, so a plan
// reports such errors as warnings and does not fail.
var ErrNoAnswer = errors.New("no response")

// NoAnswer returns an error that has the given text and matches ErrNoAnswer.
func NoAnswer(text string) error { return &noAnswerError{text} }

type noAnswerError struct{ text string }

func (s *noAnswerError) Error() string        { return s.text }
func (s *noAnswerError) Is(target error) bool { return target == ErrNoAnswer }
