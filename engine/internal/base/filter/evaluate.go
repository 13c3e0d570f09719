// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package filter

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/hashicorp/go-bexpr/grammar"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

// DefaultMaxCost is the default for the average number of steps per element. A step is about one comparison.
const DefaultMaxCost = 2000

const (
	// initialElements sets the initial budget of an evaluation: the steps of this many elements. It lets a few large
	// elements pass.
	initialElements = 5
	// A comparison costs one extra step per bytesPerStep bytes of a string, multiplied by the instruction count of a
	// regular expression, and one per elementsPerStep elements of a list.
	bytesPerStep    = 256
	elementsPerStep = 32
	// Decoding a field that is stored as JSON costs one step per jsonBytesPerStep bytes.
	jsonBytesPerStep = 32
	// stepEffort is a step in the unit of cpugate.Work.Spend.
	stepEffort = jsonBytesPerStep
)

// ErrTooCostly means that an evaluation has used up its steps.
var ErrTooCostly = errors.New("the filter is too costly")

// A Matcher applies a filter to the elements of one response.
type Matcher[T any] struct {
	evaluation

	element T
	test    test
}

// NewMatcher returns a Matcher that stops with the error of work, and with ErrTooCostly when it has taken
// more than maxCost steps per element; 0 selects DefaultMaxCost. It returns an error for a selector that no element can have.
func NewMatcher[T any](work *cpugate.Work, f *Filter, maxCost int) (*Matcher[T], error) {
	m := &Matcher[T]{evaluation: evaluation{filter: f, work: work, maxCost: cmp.Or(maxCost, DefaultMaxCost)}}
	m.steps = initialElements * m.maxCost
	m.root = reflect.ValueOf(&m.element).Elem()
	m.test = m.build(f.root, nil)
	var zero T
	_, err := m.Match(zero)
	return m, err
}

// Match reports whether the filter selects an element.
func (m *Matcher[T]) Match(element T) (bool, error) {
	m.element = element
	m.steps += m.maxCost
	return m.test()
}

type evaluation struct {
	filter  *Filter
	work    *cpugate.Work
	maxCost int
	steps   int           // the remaining budget
	root    reflect.Value // the current element
}

// A test evaluates an expression for the current element, and the current values of the variables.
type test func() (bool, error)

// A variable is a name that "any" or "all" binds.
type variable struct {
	name  string
	value *reflect.Value
}

func (e *evaluation) spend(steps int) error {
	if e.steps -= steps; e.steps < 0 {
		return fmt.Errorf("%w: it takes more than %d steps per element", ErrTooCostly, e.maxCost)
	}
	return e.work.Spend(stepEffort * steps)
}

// build returns the test for an expression. scope has the variables of the enclosing quantifiers, innermost last.
func (e *evaluation) build(expression grammar.Expression, scope []variable) test {
	switch x := expression.(type) {
	case *grammar.UnaryExpression:
		operand := e.build(x.Operand, scope)
		return func() (bool, error) {
			ok, err := operand()
			return !ok, err
		}
	case *grammar.BinaryExpression:
		left, right := e.build(x.Left, scope), e.build(x.Right, scope)
		return func() (bool, error) {
			ok, err := left()
			if err != nil || ok == (x.Operator == grammar.BinaryOpOr) {
				return ok, err
			}
			return right()
		}
	case *grammar.CollectionExpression:
		return e.quantifier(x, scope)
	case *grammar.MatchExpression:
		return e.term(e.filter.comparisons[x], e.selector(x.Selector.Path, scope))
	}
	return func() (bool, error) { return false, fmt.Errorf("unsupported expression %T", expression) }
}

// selector returns the selector for a path, which may start with a variable.
func (e *evaluation) selector(path []string, scope []variable) *selector {
	for _, v := range slices.Backward(scope) {
		if v.name != "" && v.name == path[0] {
			return newSelector(v.value, path[1:])
		}
	}
	return newSelector(&e.root, path)
}

func (e *evaluation) term(c *comparison, s *selector) test {
	if s.from != &e.root || len(s.path) < 2 || !hasListOfStructs(e.root.Type(), s.path[0]) {
		return func() (bool, error) { return e.compare(c, s) }
	}
	// Checks.Status means the Status of any of the Checks, as in Consul.
	var one reflect.Value
	whole, field := newSelector(s.from, s.path[:1]), newSelector(&one, s.path[1:])
	return func() (bool, error) {
		list, _, err := e.get(whole)
		if err != nil {
			return false, err
		}
		for i := range list.Len() {
			one = list.Index(i)
			if ok, err := e.compare(c, field); ok || err != nil {
				return ok, err
			}
		}
		return false, nil
	}
}

func hasListOfStructs(t reflect.Type, name string) bool {
	if t.Kind() != reflect.Struct {
		return false
	}
	field, ok := t.FieldByName(name)
	return ok && field.Type.Kind() == reflect.Slice && field.Type.Elem().Kind() == reflect.Struct
}

func (e *evaluation) compare(c *comparison, s *selector) (bool, error) {
	value, present, err := e.get(s)
	if !present {
		return c.Operator.NotPresentDisposition(), err
	}
	if steps := c.cost(value); steps > 0 {
		if err := e.spend(steps); err != nil {
			return false, err
		}
	}
	return c.apply(value)
}

// quantifier returns the test for "any" or "all". A single name stands for the key of a map, and for the element of a list.
func (e *evaluation) quantifier(x *grammar.CollectionExpression, scope []variable) test {
	var index, value, single reflect.Value
	all, names := x.Op == grammar.CollectionOpAll, x.NameBinding
	s := e.selector(x.Selector.Path, scope)
	inner := e.build(x.Inner, slices.Concat(scope, []variable{{names.Index, &index}, {names.Value, &value}, {names.Default, &single}}))
	return func() (bool, error) {
		collection, present, err := e.get(s)
		if !present {
			return all, err
		}
		kind := collection.Kind()
		if kind != reflect.Map && kind != reflect.Slice && kind != reflect.Array {
			return false, fmt.Errorf("%s is not a list or a map", x.Selector)
		}
		for index, value = range collection.Seq2() {
			single = value
			if kind == reflect.Map {
				single = index
			}
			if ok, err := inner(); ok != all || err != nil {
				return ok, err
			}
		}
		return all, nil
	}
}
