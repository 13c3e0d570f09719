// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package lazyregexp provides regular expressions for package-level variables. They are compiled at their first use, so a
// process pays only for those that it needs.
package lazyregexp

import (
	"regexp"
	"sync"
)

// Regexp is safe for concurrent use. Its methods are those of [regexp.Regexp], and panic if the expression is invalid.
type Regexp struct {
	expr string
	once sync.Once
	re   *regexp.Regexp
}

// New returns the Regexp for an expression. It must be a constant, so that TestLazyExpressionsCompile can check it.
func New(expr string) *Regexp { return &Regexp{expr: expr} }

// Compiled returns the compiled expression.
func (r *Regexp) Compiled() *regexp.Regexp {
	r.once.Do(func() { r.re = regexp.MustCompile(r.expr) })
	return r.re
}

// MatchString reports whether s contains a match.
func (r *Regexp) MatchString(s string) bool { return r.Compiled().MatchString(s) }

// FindString returns the first match, or "".
func (r *Regexp) FindString(s string) string { return r.Compiled().FindString(s) }

// FindStringSubmatch returns the first match and its groups, or nil.
func (r *Regexp) FindStringSubmatch(s string) []string { return r.Compiled().FindStringSubmatch(s) }

// ReplaceAllString replaces every match with a template, in which $1 is the first group.
func (r *Regexp) ReplaceAllString(s, template string) string {
	return r.Compiled().ReplaceAllString(s, template)
}

// ReplaceAllStringFunc replaces every match with the result of a function.
func (r *Regexp) ReplaceAllStringFunc(s string, replace func(string) string) string {
	return r.Compiled().ReplaceAllStringFunc(s, replace)
}
