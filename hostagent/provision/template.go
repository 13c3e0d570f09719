// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provision

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/template"
)

// render returns the content of the file.
func (f *File) render() ([]byte, error) {
	if f.Template == "" {
		return []byte(f.Content), nil
	}
	t, err := f.parse()
	if err != nil {
		return nil, err
	}
	var secrets []string
	vars := map[string]string{}
	for name, v := range f.Vars {
		vars[name] = v.text
		if v.secret {
			secrets = append(secrets, v.text)
		}
	}
	var b bytes.Buffer
	if err := t.Execute(&b, vars); err != nil {
		names := slices.Sorted(maps.Keys(vars))
		return nil, errors.New(redact(fmt.Sprintf("%v; available variables: %s", err, strings.Join(names, ", ")), secrets))
	}
	if b.Len() > maxText {
		return nil, fmt.Errorf("the file would exceed %d bytes", maxText)
	}
	return b.Bytes(), nil
}

func (f *File) parse() (*template.Template, error) {
	for _, name := range slices.Sorted(maps.Keys(f.Vars)) {
		if !strings.Contains(f.Template, "."+name) {
			return nil, fmt.Errorf("it does not use the variable %s", name)
		}
	}
	return template.New("template").Option("missingkey=error").Parse(f.Template)
}

// checkTemplate validates the template by rendering it. If a variable is unknown, it only parses the template, and
// rendering errors appear when the step runs.
func (f *File) checkTemplate() error {
	for _, v := range f.Vars {
		if v.unknown != "" {
			_, err := f.parse()
			return err
		}
	}
	_, err := f.render()
	return err
}
