// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package filter

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/go-bexpr/grammar"
	"github.com/mitchellh/pointerstructure"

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
type Matcher[T any] struct{ evaluation }

// NewMatcher returns a Matcher that stops with the error of work, and with ErrTooCostly when it has taken
// more than maxCost steps per element; 0 selects DefaultMaxCost. It returns an error for a selector that no element can have.
func NewMatcher[T any](work *cpugate.Work, f *Filter, maxCost int) (*Matcher[T], error) {
	m := &Matcher[T]{evaluation{Filter: f, work: work, maxCost: cmp.Or(maxCost, DefaultMaxCost), lists: map[string]bool{}}}
	m.steps = initialElements * m.maxCost
	if t := reflect.TypeFor[T](); t.Kind() == reflect.Struct {
		for _, field := range reflect.VisibleFields(t) {
			m.lists[field.Name] = field.Type.Kind() == reflect.Slice && field.Type.Elem().Kind() == reflect.Struct
		}
	}
	var zero T
	_, err := m.Match(zero)
	return m, err
}

// Match reports whether the filter selects an element.
func (m *Matcher[T]) Match(element T) (bool, error) {
	m.element = element
	m.steps += m.maxCost
	return m.evaluate(m.root)
}

type evaluation struct {
	*Filter
	work    *cpugate.Work
	maxCost int
	steps   int             // the remaining budget
	lists   map[string]bool // fields of the element that are lists of structs

	element   any
	variables []variable // of the enclosing "any" and "all" expressions, innermost last
}

type variable struct {
	name  string
	value any
}

func (e *evaluation) spend(steps int) error {
	if e.steps -= steps; e.steps < 0 {
		return fmt.Errorf("%w: it takes more than %d steps per element", ErrTooCostly, e.maxCost)
	}
	return e.work.Spend(stepEffort * steps)
}

func (e *evaluation) evaluate(expression grammar.Expression) (bool, error) {
	switch x := expression.(type) {
	case *grammar.UnaryExpression:
		ok, err := e.evaluate(x.Operand)
		return !ok, err
	case *grammar.BinaryExpression:
		ok, err := e.evaluate(x.Left)
		if err != nil || ok == (x.Operator == grammar.BinaryOpOr) {
			return ok, err
		}
		return e.evaluate(x.Right)
	case *grammar.CollectionExpression:
		return e.quantify(x)
	case *grammar.MatchExpression:
		return e.match(x)
	}
	return false, fmt.Errorf("unsupported expression %T", expression)
}

// scope returns the value that a selector starts from, and the rest of its path.
func (e *evaluation) scope(path []string) (from any, rest []string, isVariable bool) {
	for _, v := range slices.Backward(e.variables) {
		if v.name != "" && v.name == path[0] {
			return v.value, path[1:], true
		}
	}
	return e.element, path, false
}

// get follows a path. A missing map key is not an error. If the path as a whole has no value, get follows it name by name.
func (e *evaluation) get(from any, path []string) (value any, present bool, err error) {
	if err := e.spend(1); err != nil {
		return nil, false, err
	}
	pointer := pointerstructure.Pointer{Parts: path, Config: pointerstructure.Config{TagName: "bexpr"}}
	if value, err = pointer.Get(from); err == nil {
		return value, true, nil
	}
	value, present = from, true
	whole := err // names the part of the path that is wrong, unless that is below a field of consulField or a missing key
	for i, name := range path {
		if field, size, ok := consulField(value, name); ok {
			if err := e.spend(size / jsonBytesPerStep); err != nil {
				return nil, false, err
			}
			value, whole = field, nil
			continue
		}
		pointer.Parts = path[i : i+1]
		child, err := pointer.Get(value)
		if parent := reflect.ValueOf(value); parent.Kind() == reflect.Map && errors.Is(err, pointerstructure.ErrNotFound) {
			child = reflect.Zero(parent.Type().Elem()).Interface() // the rest of the path must still be valid
			present, err, whole = false, nil, nil
		}
		if err != nil {
			return nil, false, fmt.Errorf("error finding value in datum: %w", cmp.Or(whole, fmt.Errorf("%s has no field %q", strings.Join(path[:i], "."), name)))
		}
		value = child
	}
	return value, present, nil
}

func (e *evaluation) match(x *grammar.MatchExpression) (bool, error) {
	from, path, isVariable := e.scope(x.Selector.Path)
	if isVariable || len(path) < 2 || !e.lists[path[0]] {
		return e.compare(x, from, path)
	}
	list, _, err := e.get(from, path[:1]) // Checks.Status means the Status of any of the Checks, as in Consul
	if err != nil {
		return false, err
	}
	for _, one := range reflect.ValueOf(list).Seq2() {
		if ok, err := e.compare(x, one.Interface(), path[1:]); ok || err != nil {
			return ok, err
		}
	}
	return false, nil
}

func (e *evaluation) compare(x *grammar.MatchExpression, from any, path []string) (ok bool, err error) {
	value, present, err := e.get(from, path)
	if !present {
		return x.Operator.NotPresentDisposition(), err
	}
	c := e.comparisons[x]
	switch v := reflect.Indirect(reflect.ValueOf(value)); {
	case v.Kind() == reflect.String, v.Kind() == reflect.Slice && c.regexpSize > 0:
		err = e.spend(v.Len() * max(c.regexpSize, 1) / bytesPerStep)
	case v.Kind() == reflect.Slice:
		err = e.spend(v.Len() / elementsPerStep)
	}
	if err != nil {
		return false, err
	}
	defer func() {
		if recover() != nil { // go-bexpr panics for "matches" on a nil pointer, for example
			ok, err = false, fmt.Errorf("%q cannot be applied to %s", operatorText[x.Operator], x.Selector)
		}
	}()
	if ok, err = c.Evaluate(operand{value}); err != nil {
		return false, fmt.Errorf("%s: %w", x.Selector, err)
	}
	return ok, nil
}

// quantify evaluates the quantifiers "any" and "all".
func (e *evaluation) quantify(x *grammar.CollectionExpression) (bool, error) {
	all := x.Op == grammar.CollectionOpAll
	from, path, _ := e.scope(x.Selector.Path)
	value, present, err := e.get(from, path)
	if !present {
		return all, err
	}
	collection, names, outer := reflect.ValueOf(value), x.NameBinding, len(e.variables)
	switch collection.Kind() {
	case reflect.Map:
		names.Index = cmp.Or(names.Index, names.Default)
	case reflect.Slice, reflect.Array:
		names.Value = cmp.Or(names.Value, names.Default)
	default:
		return false, fmt.Errorf("%s is not a list or a map", x.Selector)
	}
	defer func() { e.variables = e.variables[:outer] }()
	for index, one := range collection.Seq2() {
		e.variables = append(e.variables[:outer], variable{names.Index, index.Interface()}, variable{names.Value, one.Interface()})
		if ok, err := e.evaluate(x.Inner); ok != all || err != nil {
			return ok, err
		}
	}
	return all, nil
}
