// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package hcltext

import (
	"bytes"
	"fmt"

	"github.com/hashicorp/hcl/hcl/scanner"
	"github.com/hashicorp/hcl/hcl/token"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// The HCL library needs memory that grows with the square of the depth, and time that grows with the number of blocks
// times the number of their types.
const (
	maxDepth      = 16
	maxBlockTypes = 64
)

// CheckShape returns a *textfile.Error for a document that would be costly to parse. It reads the tokens once, and
// leaves syntax errors to Parse. JSON has its own limit in Parse.
func CheckShape(text []byte) (err error) {
	if textfile.IsJSON(text) {
		return nil
	}
	defer new(converter).catch(&err)
	s := scanner.New(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))) // as the parser does
	s.Error = func(token.Pos, string) {}
	var (
		open       = []int{0} // the depth inside each open brace and bracket; a label is a level too
		keys       []string   // of the current item
		blockTypes = map[string]bool{}
		previous   token.Type
	)
	for t := s.Scan(); t.Type != token.EOF; t = s.Scan() {
		switch t.Type {
		case token.COMMENT:
			continue
		case token.IDENT, token.STRING:
			if previous != token.ASSIGN {
				keys = append(keys, t.Text)
			}
		case token.LBRACE, token.LBRACK:
			if len(keys) > 1 {
				blockTypes[keys[0]] = true
			}
			open, keys = append(open, open[len(open)-1]+max(len(keys), 1)), keys[:0]
		case token.RBRACE, token.RBRACK:
			open, keys = open[:max(len(open)-1, 1)], keys[:0]
		default:
			keys = keys[:0]
		}
		previous = t.Type
		switch {
		case open[len(open)-1] > maxDepth:
			return wrong(t.Pos, fmt.Sprintf("nested more than %d levels deep, which is a fixed limit", maxDepth))
		case len(blockTypes) > maxBlockTypes:
			return wrong(t.Pos, fmt.Sprintf("more than %d types of block, which is a fixed limit", maxBlockTypes))
		}
	}
	return nil
}
