// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package hcltext parses documents that may be HCL or JSON. It is separate from package textfile so that the
// readers of JSON link no HCL library.
package hcltext

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl"
	"github.com/hashicorp/hcl/hcl/ast"
	"github.com/hashicorp/hcl/hcl/parser"
	"github.com/hashicorp/hcl/hcl/token"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// Parse returns the tree of a document in HCL or JSON. In HCL, the value of a key has the position of the key.
// The error is a *textfile.Error.
func Parse(text []byte) (tree textfile.Value, err error) {
	if textfile.IsJSON(text) {
		return textfile.ParseJSON(text)
	}
	var c converter
	defer c.catch(&err)
	list, err := parse(text)
	if err != nil {
		return tree, err
	}
	return c.document(list), nil
}

// Map decodes a document in HCL or JSON by the rules of Consul's configuration files: the HCL blocks of one name
// become a []map[string]any, and repeated HCL lists are concatenated. JSON numbers are json.Number.
func Map(text []byte) (m map[string]any, err error) {
	if textfile.IsJSON(text) {
		dec := json.NewDecoder(bytes.NewReader(text))
		dec.UseNumber()
		err = dec.Decode(&m)
		return m, err
	}
	defer new(converter).catch(&err)
	list, err := parse(text)
	if err != nil {
		return nil, err
	}
	return decode(list)
}

// CheckedMap is Map for a document whose tree, as Parse returns it, passes a check. It parses HCL only once.
func CheckedMap(text []byte, check func(textfile.Value) error) (m map[string]any, err error) {
	if textfile.IsJSON(text) {
		tree, err := Parse(text)
		if err == nil {
			err = check(tree)
		}
		if err != nil {
			return nil, err
		}
		return Map(text)
	}
	var c converter
	defer c.catch(&err)
	list, err := parse(text)
	if err == nil {
		err = check(c.document(list))
	}
	if err != nil {
		return nil, err
	}
	c = converter{} // the position of a panic in the decoder is not known
	return decode(list)
}

// decode may panic.
func decode(list *ast.ObjectList) (m map[string]any, err error) {
	err = hcl.DecodeObject(&m, list)
	if e, ok := errors.AsType[*strconv.NumError](err); ok { // it has no position
		ast.Walk(list, func(n ast.Node) (ast.Node, bool) {
			if l, ok := n.(*ast.LiteralType); ok && l.Token.Text == e.Num {
				err = wrong(l.Pos(), "invalid number: "+e.Err.Error())
			}
			return n, true
		})
	}
	return m, err
}

func parse(text []byte) (*ast.ObjectList, error) {
	file, err := parser.Parse(text)
	if p, ok := errors.AsType[*parser.PosError](err); ok {
		return nil, wrong(p.Pos, plainMessage(p.Err.Error()))
	}
	if err != nil {
		return nil, wrong(token.Pos{}, plainMessage(err.Error()))
	}
	list, ok := file.Node.(*ast.ObjectList)
	if !ok {
		return nil, wrong(token.Pos{}, "there are no attributes")
	}
	return list, nil
}

// converter turns HCL's syntax tree into a textfile.Value.
type converter struct{ last token.Pos }

// catch turns a panic of the HCL library into an error at the last token. The panic's text may contain a secret.
func (c *converter) catch(err *error) {
	if recover() != nil {
		*err = wrong(c.last, "this is not valid HCL: check its quotes and escape sequences")
	}
}

func (c *converter) document(list *ast.ObjectList) textfile.Value {
	return c.value(&ast.ObjectType{List: list}, token.Pos{Line: 1, Column: 1})
}

func (c *converter) value(n ast.Node, at token.Pos) textfile.Value {
	v := textfile.Value{Line: at.Line, Column: at.Column}
	switch n := n.(type) {
	case *ast.ObjectType:
		o := textfile.Object{}
		for _, item := range n.List.Items {
			o = append(o, c.member(item.Keys, item.Val))
		}
		v.Is = o
	case *ast.ListType:
		list := textfile.List{}
		for _, one := range n.List {
			list = append(list, c.value(one, one.Pos()))
		}
		v.Is = list
	case *ast.LiteralType:
		v.Is = c.literal(n.Token)
	}
	return v
}

// member converts an attribute or a block. Each label adds a level: a "b" { … } has the tree of a { b { … } }.
func (c *converter) member(keys []*ast.ObjectKey, n ast.Node) textfile.Member {
	key := keys[0].Token
	m := textfile.Member{Line: key.Pos.Line, Column: key.Pos.Column, Written: key.Text, Labeled: len(keys) > 1}
	m.Key, _ = c.literal(key).(string) // a key is a name or a string
	if m.Labeled {
		m.Value = textfile.Value{Line: m.Line, Column: m.Column, Is: textfile.Object{c.member(keys[1:], n)}}
	} else {
		m.Value = c.value(n, key.Pos)
	}
	return m
}

func (c *converter) literal(t token.Token) any {
	if c.last = t.Pos; t.Type == token.NUMBER || t.Type == token.FLOAT {
		return json.Number(t.Text)
	}
	return t.Value()
}

func wrong(at token.Pos, what string) error {
	return &textfile.Error{Line: max(at.Line, 1), Column: max(at.Column, 1), What: what}
}

// tokens maps the parser's token names to plain descriptions.
var tokens = map[string]string{
	"EOF": "the end of the file", "IDENT": "a name", "NUMBER": "a number", "FLOAT": "a number", "BOOL": "true or false", "STRING": "a quoted string",
	"HEREDOC": "a multi-line string", "LBRACK": "[", "LBRACE": "{", "COMMA": "a comma", "PERIOD": "a dot", "RBRACK": "]", "RBRACE": "}", "ASSIGN": "=",
	"ADD": "+", "SUB": "-", "ILLEGAL": "an invalid token",
}

var tokenRE = lazyregexp.New(`\b[A-Z]{3,}\b`)

// sentences replaces the parser's phrases with plainer ones.
var sentences = strings.NewReplacer(
	"object expected closing RBRACE got: ", "a } is missing before ",
	"nested object expected: LBRACE got: ", "a { is missing before ",
	"error parsing list, expected comma or list end, got: ", "a comma or ] is missing before ",
	"expected: ", "expected ",
	"illegal char escape", `invalid escape sequence: write \\ for a backslash`,
	"illegal char", "unexpected character",
	"heredoc not terminated", "the heredoc is not terminated",
	"literal not terminated", "the quotes are not closed",
)

var unknownRE = lazyregexp.New(`^Unknown token: \S+ ([A-Z]+) (.*)$`)

// plainMessage rewrites a parser message in plain language.
func plainMessage(message string) string {
	if m := unknownRE.FindStringSubmatch(message); m != nil {
		if m[1] == "IDENT" {
			return m[2] + " is not a valid value: strings need quotes, and variables and functions are not supported"
		}
		return tokens[m[1]] + " is not expected here"
	}
	message = sentences.Replace(message)
	message = tokenRE.ReplaceAllStringFunc(message, func(t string) string {
		if w, ok := tokens[t]; ok {
			return w
		}
		return t
	})
	return strings.NewReplacer(" | ", " or ", " got: ", ", but found ").Replace(message)
}
