// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package filter evaluates the ?filter expressions of Consul's API within limits.
//
// go-bexpr parses an expression. This package evaluates it with the same results, so that it can resolve names and literals once
// for all elements, count the work, take turns at the gate, and treat a field of a list as that field of any element.
package filter

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/hashicorp/go-bexpr/grammar"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/pattern"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

// Limits that are checked before a filter is parsed.
const (
	maxBytes = 32 << 10
	// maxDepth limits the nesting of parentheses and braces, counted together.
	maxDepth = 8
	// maxOperators limits the number of the operators "and", "or" and "not". Each is a level of recursion in the parser.
	maxOperators = 1500
	// maxWeight bounds the parser's backtracking. A byte weighs 1, and four times as much per enclosing parenthesis.
	maxWeight = 96 << 10
)

// maxParserSteps stops the parser where the weight underestimates its work.
const maxParserSteps = 2 << 20

// The effort of parsing, in the unit of cpugate.Work.Spend.
const (
	byteEffort   = 4
	weightEffort = 32
)

// A Filter is a parsed expression. It is not safe for concurrent use.
type Filter struct {
	root        grammar.Expression
	comparisons map[*grammar.MatchExpression]*comparison
}

// Parse returns an error if the text is invalid or exceeds a limit, or if work fails.
func Parse(work *cpugate.Work, text string) (*Filter, error) {
	if err := work.Spend(byteEffort * min(len(text), maxBytes)); err != nil {
		return nil, err
	}
	weight, err := checkShape(text)
	if err != nil {
		return nil, err
	}
	if err := work.Spend(weightEffort * weight); err != nil {
		return nil, err
	}
	root, err := grammar.Parse("", []byte(text), grammar.MaxExpressions(maxParserSteps))
	if err != nil {
		return nil, err
	}
	f := &Filter{comparisons: map[*grammar.MatchExpression]*comparison{}}
	f.root, _ = root.(grammar.Expression)
	if err := f.compile(work, f.root, &pattern.Budget{}); err != nil {
		return nil, err
	}
	return f, nil
}

// checkShape applies the limits in one pass over the text, and returns its weight.
// It skips strings as the grammar does: they have no escapes for their quote.
func checkShape(text string) (weight int, err error) {
	if len(text) > maxBytes {
		return 0, fmt.Errorf("the filter has %d bytes, the fixed limit is %d: split it into several requests", len(text), maxBytes)
	}
	var quote byte
	var regexps pattern.Budget
	opened, parentheses, braces, logical := 0, 0, 0, 0
	for i := range len(text) {
		switch c := text[i]; {
		case quote != 0:
			if c == quote {
				quote = 0
				if err := checkLiteral(text[:opened], text[opened:i+1], &regexps); err != nil {
					return 0, err
				}
			}
		case c == '"', c == '`':
			quote, opened = c, i
		case c == '(':
			parentheses++
		case c == ')':
			parentheses = max(parentheses-1, 0)
		case c == '{':
			braces++
		case c == '}':
			braces = max(braces-1, 0)
		case (i == 0 || strings.IndexByte(" \t\r\n({", text[i-1]) >= 0) && startsWithOperator(text[i:]):
			logical++
		}
		weight += 1 << (2 * parentheses)
		switch {
		case parentheses+braces > maxDepth:
			return 0, fmt.Errorf("the filter is nested more than %d levels deep, which is a fixed limit: remove parentheses or braces", maxDepth)
		case logical > maxOperators:
			return 0, fmt.Errorf("the filter has more than %d logical operators, which is a fixed limit: split it into several requests", maxOperators)
		case weight > maxWeight:
			return 0, fmt.Errorf("the filter exceeds the fixed limit of %d bytes when each level of parentheses counts four times: remove parentheses", maxWeight)
		}
	}
	return weight, nil
}

// checkLiteral adds a quoted string to the budget for regular expressions if it follows the operator "matches".
func checkLiteral(before, quoted string, regexps *pattern.Budget) error {
	if !strings.HasSuffix(strings.TrimRight(before, " \t\r\n"), "matches") {
		return nil
	}
	text, err := strconv.Unquote(quoted)
	if err != nil {
		return nil //nolint:nilerr // the parser reports it
	}
	_, err = addRegexp(regexps, text)
	return err
}

func addRegexp(regexps *pattern.Budget, text string) (size int, err error) {
	if size, err = regexps.Add(text); err != nil {
		return 0, fmt.Errorf("regular expression (the fixed limits apply to all of a filter together): %w", err)
	}
	return size, nil
}

func startsWithOperator(text string) bool {
	for _, word := range [...]string{"and", "or", "not"} {
		if rest, ok := strings.CutPrefix(text, word); ok && rest != "" && rest[0] <= ' ' {
			return true
		}
	}
	return false
}

// compile prepares the comparisons of an expression.
func (f *Filter) compile(work *cpugate.Work, e grammar.Expression, regexps *pattern.Budget) (err error) {
	switch e := e.(type) {
	case *grammar.UnaryExpression:
		return f.compile(work, e.Operand, regexps)
	case *grammar.BinaryExpression:
		if err := f.compile(work, e.Left, regexps); err != nil {
			return err
		}
		return f.compile(work, e.Right, regexps)
	case *grammar.CollectionExpression:
		if b := e.NameBinding; b.Index != "" && b.Index == b.Value {
			return fmt.Errorf("%q cannot name both the index and the value", b.Index)
		}
		return f.compile(work, e.Inner, regexps)
	case *grammar.MatchExpression:
		op, supported := operators[e.Operator]
		if !supported {
			return fmt.Errorf("%s: the operator %q is not supported", e.Selector, strings.ToLower(e.Operator.String()))
		}
		c := &comparison{MatchExpression: e, operator: op}
		if e.Operator == grammar.MatchMatches || e.Operator == grammar.MatchNotMatches {
			if c.regexpSize, err = addRegexp(regexps, e.Value.Raw); err != nil {
				return err
			}
		}
		f.comparisons[e] = c
		return work.Spend(weightEffort * (len(op.text) + len(c.literal()) + c.regexpSize))
	}
	return fmt.Errorf("unsupported expression %T", e)
}
