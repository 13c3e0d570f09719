// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"errors"
	"os"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// stdinName stands for standard input in messages.
const stdinName = "standard input"

// ReadText reads a text file of at most limit bytes. The name "-" means standard input.
func (env *Env) ReadText(file string, limit int64) ([]byte, error) {
	if file == "-" {
		return textfile.ReadFrom(env.Stdin, stdinName, limit)
	}
	return textfile.Read(file, limit)
}

// Document is a user-written JSON file. It keeps the positions of its fields for error messages.
type Document struct {
	Name string
	tree textfile.Value
}

// ReadDocument decodes a JSON file into v. The name "-" means standard input. Invalid content is reported as an
// agentapi.Error with the summary what and the remedy next.
func ReadDocument(env *Env, file string, v any, what, next string) (d Document, err error) {
	if d.Name = file; file == "-" {
		d.Name = stdinName
	}
	text, err := env.ReadText(file, agentapi.MaxBody)
	if _, unreadable := errors.AsType[*os.PathError](err); unreadable {
		return d, err
	}
	if err == nil {
		d.tree, err = textfile.Decode(text, v)
	}
	if err == nil {
		return d, nil
	}
	refused := &agentapi.Error{What: what, Why: textfile.In(d.Name, err).Error(), Next: next}
	if e, ok := errors.AsType[*textfile.Error](err); ok {
		refused.Field = e.Field
	}
	return d, refused
}

// Locate adds the file name, line and column to an error about one of the document's fields. Other errors are returned
// unchanged.
func (d Document) Locate(err error) error {
	e, ok := errors.AsType[*agentapi.Error](err)
	if !ok || e.Field == "" {
		return err
	}
	at, _ := d.tree.Find(e.Field)
	placed := *e
	placed.Why = (&textfile.Error{File: d.Name, Line: at.Line, Column: at.Column, What: e.Why}).Error()
	return &placed
}
