// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package filter

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/hashicorp/go-bexpr"
	"github.com/hashicorp/go-bexpr/grammar"
)

// A comparison is a term without its selector.
type comparison struct {
	*grammar.MatchExpression
	operator
	regexpSize int // 0 unless the operator is "matches"

	// holds is the comparison for values of the type that it was last applied to.
	of    reflect.Type
	holds predicate
	// library is set by the first value that has no predicate.
	library *bexpr.Evaluator
}

type predicate func(reflect.Value) bool

// An operator is one of those that Consul's filters have. go-bexpr parses more.
type operator struct {
	text    string // as it is written after a selector
	negated bool
	// bind returns the predicate for a type and a literal, without the negation. It returns nil if the operator does not apply to
	// them, and for types that hardly occur in responses.
	bind func(t reflect.Type, literal string) predicate
}

var operators = map[grammar.MatchOperator]operator{
	grammar.MatchEqual:       {"==", false, equals},
	grammar.MatchNotEqual:    {"!=", true, equals},
	grammar.MatchIn:          {"contains", false, contains},
	grammar.MatchNotIn:       {"not contains", true, contains},
	grammar.MatchContains:    {"contains", false, contains},
	grammar.MatchNotContains: {"not contains", true, contains},
	grammar.MatchIsEmpty:     {"is empty", false, isEmpty},
	grammar.MatchIsNotEmpty:  {"is not empty", true, isEmpty},
	grammar.MatchMatches:     {"matches", false, matches},
	grammar.MatchNotMatches:  {"not matches", true, matches},
}

func equals(t reflect.Type, literal string) predicate {
	switch zero := reflect.Zero(t); {
	case isText(t):
		return func(v reflect.Value) bool { return v.String() == literal }
	case t.Kind() == reflect.Bool:
		if want, err := strconv.ParseBool(literal); err == nil {
			return func(v reflect.Value) bool { return v.Bool() == want }
		}
	case zero.CanInt():
		if want, err := strconv.ParseInt(literal, 0, 64); err == nil {
			return func(v reflect.Value) bool { return v.Int() == want }
		}
	case zero.CanUint():
		if want, err := strconv.ParseUint(literal, 0, 64); err == nil {
			return func(v reflect.Value) bool { return v.Uint() == want }
		}
	}
	return nil
}

func contains(t reflect.Type, literal string) predicate {
	switch {
	case isText(t):
		return func(v reflect.Value) bool { return strings.Contains(v.String(), literal) }
	case t.Kind() == reflect.Map && isText(t.Key()):
		key := reflect.ValueOf(literal).Convert(t.Key())
		return func(v reflect.Value) bool { return v.MapIndex(key).IsValid() }
	case t.Kind() == reflect.Slice && isText(t.Elem()):
		return func(v reflect.Value) bool {
			for i := range v.Len() {
				if v.Index(i).String() == literal {
					return true
				}
			}
			return false
		}
	}
	return nil
}

func isEmpty(t reflect.Type, _ string) predicate {
	if isText(t) || t.Kind() == reflect.Map || t.Kind() == reflect.Slice {
		return func(v reflect.Value) bool { return v.Len() == 0 }
	}
	return nil
}

func matches(t reflect.Type, literal string) predicate {
	if !isText(t) {
		return nil
	}
	re, err := regexp.Compile(literal)
	if err != nil {
		return nil
	}
	return func(v reflect.Value) bool { return re.MatchString(v.String()) }
}

func isText(t reflect.Type) bool {
	return t.Kind() == reflect.String && t != reflect.TypeFor[json.Number]()
}

// literal returns the right side, which "is empty" lacks.
func (c *comparison) literal() string {
	if c.Value == nil {
		return ""
	}
	return c.Value.Raw
}

// cost returns the steps that a value takes in addition to that of its selector.
func (c *comparison) cost(value reflect.Value) int {
	switch v := reflect.Indirect(value); {
	case v.Kind() == reflect.String, v.Kind() == reflect.Slice && c.regexpSize > 0:
		return v.Len() * max(c.regexpSize, 1) / bytesPerStep
	case v.Kind() == reflect.Slice:
		return v.Len() / elementsPerStep
	}
	return 0
}

func (c *comparison) apply(value reflect.Value) (bool, error) {
	v := reflect.Indirect(value)
	if !v.IsValid() {
		return c.askLibrary(value)
	}
	if t := v.Type(); t != c.of {
		c.of, c.holds = t, c.bind(t, c.literal())
	}
	if c.holds == nil {
		return c.askLibrary(value)
	}
	return c.holds(v) != c.negated, nil
}

type operand struct{ V any }

// askLibrary lets go-bexpr decide on a value that has no predicate. The result is usually an error, in Consul's words.
func (c *comparison) askLibrary(value reflect.Value) (ok bool, err error) {
	if c.library == nil {
		text := "V " + c.text
		if c.Value != nil {
			text += " " + quote(c.Value.Raw)
		}
		if c.library, err = bexpr.CreateEvaluator(text); err != nil {
			return false, err
		}
	}
	defer func() {
		if recover() != nil { // go-bexpr panics for "matches" on a nil pointer, for example
			ok, err = false, fmt.Errorf("%q cannot be applied to %s", c.text, c.Selector)
		}
	}()
	if ok, err = c.library.Evaluate(operand{boxed(value)}); err != nil {
		return false, fmt.Errorf("%s: %w", c.Selector, err)
	}
	return ok, nil
}

// escaper replaces quotes and slashes with escape sequences. A quote would end the literal, and a literal with slashes
// could be taken for a JSON pointer.
var escaper = strings.NewReplacer(`\\`, `\\`, `\"`, `\x22`, "/", `\x2f`)

func quote(s string) string {
	q := strconv.Quote(s)
	return `"` + escaper.Replace(q[1:len(q)-1]) + `"`
}
