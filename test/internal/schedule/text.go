// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package schedule

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// clusterWord begins the first line.
const clusterWord = "cluster"

// String returns the text that Parse reads.
func (s Schedule) String() string {
	lines := []string{format(clusterWord, "", fieldsOf(&s.Cluster))}
	for _, e := range s.Events {
		lines = append(lines, e.String())
	}
	return strings.Join(lines, "\n") + "\n"
}

// String returns the event's line.
func (e Event) String() string { return format(string(e.Verb), verbs[e.Verb].argument, fieldsOf(&e)) }

// Parse reads and validates a schedule. A comment begins with #.
func Parse(text string) (Schedule, error) {
	var p parser
	for i, line := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if err := p.read(words[0], words[1:]); err != nil {
			return Schedule{}, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	if p.scope == nil {
		return Schedule{}, errNoCluster
	}
	return p.Schedule, nil
}

var errNoCluster = errors.New(`a schedule must begin with a line such as "cluster servers=3"`)

type parser struct {
	Schedule
	scope *scope // nil before the cluster's line
}

func (p *parser) read(first string, words []string) error {
	if p.scope != nil {
		return p.readEvent(Verb(first), words)
	}
	if first != clusterWord {
		return errNoCluster
	}
	if err := assign(fieldsOf(&p.Cluster), words); err != nil {
		return err
	}
	var err error
	p.scope, err = newScope(p.Cluster)
	return err
}

func (p *parser) readEvent(verb Verb, words []string) error {
	takes, ok := verbs[verb]
	if !ok {
		return oneOf("verb", slices.Sorted(maps.Keys(verbs)), verb)
	}
	if takes.argument != "" {
		if len(words) == 0 {
			return fmt.Errorf("%s needs an argument", verb)
		}
		words[0] = takes.argument + "=" + words[0]
	}
	required := strings.Fields(takes.argument + " " + takes.required)
	allowed := append(strings.Fields(takes.optional), required...)
	e := Event{Verb: verb}
	fields := slices.DeleteFunc(fieldsOf(&e), func(f field) bool { return !slices.Contains(allowed, f.key) })
	if err := assign(fields, words); err != nil {
		return err
	}
	for _, f := range fields {
		if f.value.IsZero() && slices.Contains(required, f.key) {
			return fmt.Errorf("%s needs a value for %s", verb, f.key)
		}
	}
	p.Events = append(p.Events, e)
	return p.scope.check(e)
}

// A field is an option with the place of its value.
type field struct {
	key   string
	value reflect.Value
}

func fieldsOf[T Cluster | Event](line *T) (all []field) {
	value := reflect.ValueOf(line).Elem()
	for _, f := range reflect.VisibleFields(value.Type()) {
		if key := f.Tag.Get("key"); key != "" {
			all = append(all, field{key, value.FieldByIndex(f.Index)})
		}
	}
	return all
}

func format(verb, argument string, fields []field) string {
	words := []string{verb}
	for _, f := range fields {
		switch {
		case f.value.IsZero():
		case f.key == argument:
			words = slices.Insert(words, 1, formatValue(f.value))
		case f.value.Kind() == reflect.Bool:
			words = append(words, f.key)
		default:
			words = append(words, f.key+"="+formatValue(f.value))
		}
	}
	return strings.Join(words, " ")
}

func formatValue(value reflect.Value) string {
	if value.Kind() != reflect.Slice {
		return fmt.Sprint(value.Interface())
	}
	var items []string
	for _, item := range value.Seq2() {
		items = append(items, formatValue(item))
	}
	return strings.Join(items, ",")
}

func assign(fields []field, words []string) error {
	var keys []string
	for _, f := range fields {
		keys = append(keys, f.key)
	}
	for _, word := range words {
		key, text, _ := strings.Cut(word, "=")
		if err := oneOf("option", keys, key); err != nil {
			return err
		}
		if err := parseValue(fields[slices.Index(keys, key)].value, text); err != nil {
			return fmt.Errorf("%s: %w", word, err)
		}
	}
	return nil
}

func parseValue(into reflect.Value, text string) (err error) {
	switch place := into.Addr().Interface().(type) {
	case *bool:
		*place, err = strconv.ParseBool(cmp.Or(text, "true"))
	case *int:
		*place, err = strconv.Atoi(text)
	case *uint64:
		*place, err = strconv.ParseUint(text, 10, 64)
	case *time.Duration:
		*place, err = time.ParseDuration(text)
	default:
		return parseText(into, text)
	}
	return err
}

// parseText reads a string of any type, or a list.
func parseText(into reflect.Value, text string) error {
	if text == "" {
		return errors.New("a value is missing")
	}
	if into.Kind() == reflect.String {
		into.SetString(text)
		return nil
	}
	items := strings.Split(text, ",")
	into.Set(reflect.MakeSlice(into.Type(), len(items), len(items)))
	for i, item := range items {
		if err := parseValue(into.Index(i), item); err != nil {
			return err
		}
	}
	return nil
}
