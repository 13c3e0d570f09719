// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package request

import (
	"encoding/json"
	"iter"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A List collects the response that a request computes for itself from a table, as a JSON array of T. It takes turns at the gate.
type List[T any] struct {
	work     *cpugate.Work
	matches  func(T) (bool, error) // nil without ?filter
	elements [][]byte
}

// Visit announces the decoding of an object of size bytes. The handler must call it for each, also for those that it omits.
func (l *List[T]) Visit(size int) error { return l.work.Spend(size) }

// Add appends an element if ?filter selects it.
func (l *List[T]) Add(element T) error {
	if l.matches != nil {
		if ok, err := l.matches(element); !ok {
			return err
		}
	}
	encoded, err := json.Marshal(&element)
	if err != nil {
		return err
	}
	l.elements = append(l.elements, encoded)
	return l.work.Spend(len(encoded))
}

// WriteList responds with the elements that fill adds. fill must not wait for anything but the list.
func WriteList[T any](w http.ResponseWriter, r *http.Request, p *Params, fill func(*List[T]) error) error {
	return WriteComputed(w, r, p, func(work *cpugate.Work) (_ *memo.Body, err error) {
		l := List[T]{work: work}
		if p.Filter.Text != "" {
			l.matches, err = Matcher[T](work, p)
			if err != nil {
				return nil, err
			}
		}
		if err := fill(&l); err != nil {
			return nil, err
		}
		return memo.NewArray(l.elements), nil
	})
}

// WriteObjects is WriteList for stored objects. element returns the element for one, or false to omit it.
func WriteObjects[T any](w http.ResponseWriter, r *http.Request, p *Params, all iter.Seq[kv.Object], element func(*kv.Object) (T, bool)) error {
	return WriteList(w, r, p, func(l *List[T]) error { return l.AddObjects(all, element) })
}

// AddObjects adds the elements for stored objects, as WriteObjects does.
func (l *List[T]) AddObjects(all iter.Seq[kv.Object], element func(*kv.Object) (T, bool)) error {
	for o := range all {
		if err := l.Visit(len(o.JSON)); err != nil {
			return err
		}
		one, listed := element(&o)
		if !listed {
			continue
		}
		if err := l.Add(one); err != nil {
			return err
		}
	}
	return nil
}

// AddAll adds elements that are already in memory.
func (l *List[T]) AddAll(all []T) error {
	for _, element := range all {
		if err := l.Add(element); err != nil {
			return err
		}
	}
	return nil
}

// WriteComputed responds with a JSON body that no other request shares. It holds no turn while it sends the body.
func WriteComputed(w http.ResponseWriter, r *http.Request, p *Params, compute func(*cpugate.Work) (*memo.Body, error)) error {
	body, err := formatted(cpugate.Begin(r.Context()), p, compute)
	if err != nil {
		return err
	}
	return WriteBody(w, r, body)
}

func formatted(work *cpugate.Work, p *Params, compute func(*cpugate.Work) (*memo.Body, error)) (*memo.Body, error) {
	defer work.Done()
	body, err := compute(work)
	if err != nil {
		return nil, err
	}
	return Format(work, p, body)
}

// WriteValue is WriteComputed for a value that encoding/json encodes in one step. compute must announce the effort of that too.
func WriteValue(w http.ResponseWriter, r *http.Request, p *Params, compute func(*cpugate.Work) (any, error)) error {
	return WriteComputed(w, r, p, func(work *cpugate.Work) (*memo.Body, error) {
		value, err := compute(work)
		if err != nil {
			return nil, err
		}
		return encode(value)
	})
}

// WriteResult is WriteValue for a value that has just been computed, and whose JSON has about size bytes.
func WriteResult(w http.ResponseWriter, r *http.Request, p *Params, value any, size int) error {
	if err := admission.Reserve(w, size); err != nil { // the value stays in memory while the work waits for a turn
		return err
	}
	body, err := formatted(cpugate.Begin(r.Context()), p, func(work *cpugate.Work) (*memo.Body, error) {
		if err := work.Spend(size); err != nil {
			return nil, err
		}
		return encode(value)
	})
	if err != nil {
		return err
	}
	admission.Release(w)
	return WriteBody(w, r, body)
}

func encode(value any) (*memo.Body, error) {
	encoded, err := json.Marshal(value)
	return memo.NewBody(encoded), err
}
