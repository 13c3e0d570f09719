// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package textfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// MaxDepth limits the nesting of values. A configuration needs eight levels.
const MaxDepth = 50

var objectRE = lazyregexp.New(`^(\s|(#|//).*\n)*\{`)

// IsJSON distinguishes JSON from HCL: JSON starts with a brace. Leading comments are skipped, so that the JSON parser
// reports them as errors.
func IsJSON(text []byte) bool { return objectRE.Compiled().Match(text) }

// ParseJSON parses a text that contains exactly one JSON value.
func ParseJSON(text []byte) (Value, error) {
	if len(bytes.TrimSpace(text)) == 0 {
		return Value{}, &Error{Line: 1, Column: 1, What: "it is empty"}
	}
	if s, wrong := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); wrong {
		return Value{}, syntax(text, s)
	}
	r := reader{text: text, dec: json.NewDecoder(bytes.NewReader(text)), line: 1, column: 1}
	r.dec.UseNumber()
	return r.value(0)
}

// reader builds the tree of a syntactically valid JSON text.
type reader struct {
	text []byte
	dec  *json.Decoder

	offset, line, column int // the position of the last token
}

// next advances to the start of the next token and returns its position.
func (r *reader) next() (offset, line, column int) {
	to := int(r.dec.InputOffset())
	for to < len(r.text) && strings.IndexByte(" \t\r\n,:", r.text[to]) >= 0 {
		to++
	}
	for _, c := range string(r.text[r.offset:to]) {
		if r.column++; c == '\n' {
			r.line, r.column = r.line+1, 1
		}
	}
	r.offset = to
	return to, r.line, r.column
}

func (r *reader) value(depth int) (v Value, err error) {
	var begin int
	begin, v.Line, v.Column = r.next()
	if depth > MaxDepth {
		return v, &Error{Line: v.Line, Column: v.Column, What: "values are nested too deeply"}
	}
	t, err := r.dec.Token()
	if err != nil {
		return v, err
	}
	switch t {
	case json.Delim('['):
		list := List{}
		for r.dec.More() {
			one, err := r.value(depth + 1)
			if err != nil {
				return v, err
			}
			list = append(list, one)
		}
		v.Is = list
		_, err = r.dec.Token() // the bracket
	case json.Delim('{'):
		if v.Is, err = r.object(depth); err == nil {
			_, err = r.dec.Token() // the brace
		}
	default:
		v.Is = t
	}
	v.Raw = r.text[begin:r.dec.InputOffset()]
	return v, err
}

func (r *reader) object(depth int) (Object, error) {
	o := Object{}
	for r.dec.More() {
		_, line, column := r.next()
		t, err := r.dec.Token()
		if err != nil {
			return nil, err
		}
		key, _ := t.(string) // JSON keys are always strings
		v, err := r.value(depth + 1)
		if err != nil {
			return nil, err
		}
		o = append(o, Member{Key: key, Line: line, Column: column, Value: v})
	}
	return o, nil
}

// mistakes maps fragments of encoding/json's error messages to plainer ones.
var mistakes = []struct{ says, words string }{
	{"looking for beginning of object key string", "expected a field name in double quotes, not %s"},
	{"looking for beginning of value", "expected a value, not %s: strings need double quotes"},
	{"after object key:value pair", "a comma or } is missing before %s"},
	{"after object key", "a colon is missing before %s"},
	{"after array element", "a comma or ] is missing before %s"},
	{"after top-level value", "unexpected %s after the end of the value"},
	{"invalid escape sequence", `\%s is not a valid escape sequence: write \\ for a backslash`},
	{"in string", "a string must end on the line where it starts: close its quotes, or write \\n and \\t"},
	{"numeric literal", "invalid number"},
	{"max depth", "values are nested too deeply"},
	{"in literal", "write true, false or null, in lower case"},
}

// syntax converts a syntax error to an Error with a position and a plain message.
func syntax(text []byte, s *json.SyntaxError) error {
	if strings.HasPrefix(s.Error(), "unexpected end") {
		e := at(text, len(bytes.TrimRight(text, " \t\r\n")))
		e.What = "the input ends in the middle of a value"
		return e
	}
	read := text[:s.Offset] // ends with the wrong character or escape sequence
	if strings.HasPrefix(s.Error(), "invalid escape sequence") && strings.Contains(s.Error(), `\u`) {
		if start := bytes.LastIndex(read, []byte(`\u`)); start >= 0 && len(read)-start <= len(`\u0000`) {
			e := at(text, start+1)
			e.What = `\u must be followed by four hexadecimal digits`
			return e
		}
	}
	_, size := utf8.DecodeLastRune(read)
	offset := len(read) - size
	e := at(text, offset)
	r, _ := utf8.DecodeRune(text[offset:]) // after a backslash, only the first byte of the character was read
	shown := string(r)
	if !strconv.IsPrint(r) || r == ' ' {
		shown = fmt.Sprintf("%U", r)
	}
	before := bytes.TrimRight(text[:offset], " \t\r\n")
	inText := strings.Contains(s.Error(), "in string")
	switch {
	case !inText && (r == '/' || r == '#'):
		e.What = "JSON does not allow comments: remove it"
	case !inText && (r == '\'' || r == '“' || r == '”' || r == '„' || r == '‘' || r == '’'):
		e.What = fmt.Sprintf(`%c is not a JSON quotation mark: write "`, r)
	case (r == '}' || r == ']') && bytes.HasSuffix(before, []byte(",")):
		e.What = fmt.Sprintf("trailing comma before %c", r)
	default:
		e.What = shown + " is not expected here"
		for _, m := range mistakes {
			if strings.Contains(s.Error(), m.says) {
				e.What = strings.ReplaceAll(m.words, "%s", shown)
				break
			}
		}
	}
	return e
}
